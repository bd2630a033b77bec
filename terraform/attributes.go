package main

import (
	"regexp"

	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/boolplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/setdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

type attributes = map[string]schema.Attribute

var (
	keepText = []planmodifier.String{stringplanmodifier.UseStateForUnknown()}

	requiredText = schema.StringAttribute{Required: true}
	requiredSet  = schema.SetAttribute{Required: true, ElementType: types.StringType}
	outputText   = schema.StringAttribute{Computed: true, PlanModifiers: keepText}
	outputSecret = schema.StringAttribute{
		Computed: true, Sensitive: true, PlanModifiers: keepText, Description: "Null after an import.",
	}

	// While the configuration omits one of these, Flowplane's value stays.
	optionalText = schema.StringAttribute{
		Optional: true, Computed: true, PlanModifiers: keepText, Validators: matching(`\S`, "must be null or have a value"),
	}
	optionalNumber = schema.Int64Attribute{
		Optional: true, Computed: true, PlanModifiers: []planmodifier.Int64{int64planmodifier.UseStateForUnknown()},
	}
	optionalFlag = schema.BoolAttribute{
		Optional: true, Computed: true, PlanModifiers: []planmodifier.Bool{boolplanmodifier.UseStateForUnknown()},
	}

	limits = schema.SingleNestedAttribute{
		Optional:    true,
		Description: "The clusters and stages that it reaches. Null: all.",
		Attributes: attributes{
			"clusters": emptyByDefault(setvalidator.ValueStringsAre(matching(idPattern, idMessage)...)),
			// Terraform drops a misspelled member of an object, which here would leave no clusters.
			"stages": emptyByDefault(setvalidator.AtLeastOneOf(path.MatchRelative().AtParent().AtName("clusters"))),
		},
	}
)

const idPattern, idMessage = `^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`, "must be a cluster's id in lower case"

func emptyByDefault(validators ...validator.Set) schema.Attribute {
	return schema.SetAttribute{
		Optional: true, Computed: true, ElementType: types.StringType, Validators: validators,
		Default: setdefault.StaticValue(types.SetValueMust(types.StringType, nil)),
	}
}

// matching refuses the spellings that Flowplane would rewrite, because every later plan would show a change.
func matching(pattern, message string) []validator.String {
	return []validator.String{stringvalidator.RegexMatches(regexp.MustCompile(pattern), message)}
}

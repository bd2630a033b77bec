package main

import (
	"encoding/json"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-go/tftypes"
	"golang.org/x/text/unicode/norm"
)

// object is a resource as JSON. Attributes have the API's names, so a plan is a request and a response is a state.
type object = map[string]any

func text(from object, name string) string {
	value, _ := from[name].(string)
	return value
}

// take moves these members into an object of their own.
func take(from object, names ...string) object {
	taken := object{}
	for _, name := range names {
		if value, exists := from[name]; exists {
			taken[name] = value
			delete(from, name)
		}
	}
	return taken
}

// toObject leaves out the members that are not known yet.
func toObject(value tftypes.Value) object {
	var members map[string]tftypes.Value
	_ = value.As(&members)
	converted := object{}
	for name, member := range members {
		if member.IsFullyKnown() {
			converted[name] = toJSON(member)
		}
	}
	return converted
}

func toJSON(value tftypes.Value) any {
	var (
		letters string
		flag    bool
		number  big.Float
		items   []tftypes.Value
	)
	switch {
	case value.IsNull():
		return nil
	case value.As(&letters) == nil:
		return letters
	case value.As(&flag) == nil:
		return flag
	case value.As(&number) == nil:
		return json.Number(number.Text('f', -1))
	case value.As(&items) == nil:
		converted := []any{}
		for _, item := range items {
			converted = append(converted, toJSON(item))
		}
		return converted
	}
	return toObject(value)
}

func toValue(from object, shape tftypes.Type) (tftypes.Value, error) {
	encoded, err := json.Marshal(from)
	if err != nil {
		return tftypes.Value{}, err
	}
	return tftypes.ValueFromJSONWithOpts(encoded, shape, tftypes.ValueFromJSONOpts{IgnoreUndefinedAttributes: true})
}

// same reports whether Flowplane stores two values alike. It trims and normalizes text, sorts sets, and keeps times in UTC.
func same(one, other any) bool { return canonical(one) == canonical(other) }

func canonical(value any) string {
	parts := []string{}
	switch typed := value.(type) {
	case string:
		value = norm.NFC.String(strings.TrimSpace(typed))
		if instant, err := time.Parse(time.RFC3339, typed); err == nil {
			value = instant.UTC()
		}
	case []any:
		for _, item := range typed {
			parts = append(parts, canonical(item))
		}
		value = parts
	case object:
		for name, item := range typed {
			parts = append(parts, canonical(name)+canonical(item))
		}
		value = parts
	}
	slices.Sort(parts)
	encoded, _ := json.Marshal(value)
	return string(encoded)
}

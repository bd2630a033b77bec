# NAME chooses one member of a group: `make bench NAME=view` runs the target bench-view in bench.mk.

# WSL has the machine's name in NAME, so only the command line counts.
CHOSEN := $(if $(filter command,$(origin NAME)),$(NAME))
names_in = $(shell sed -n 's/^$(1)-\([a-z0-9-]*\):.*/\1/p' tools/make/$(1).mk)
list_group = awk -v group=$(1) -f tools/make/help.awk tools/make/$(1).mk

# Runs the target of a group that NAME chooses, or else lists the names.
define run_chosen
$(if $(filter-out $(call names_in,$(1)),$(CHOSEN)),\
	@$(call list_group,$(1)); $(if $(filter-out list,$(CHOSEN)),echo "There is no NAME=$(CHOSEN). Choose one of these names." >&2; exit 2),\
	+@$(MAKE) --no-print-directory $(addprefix $(1)-,$(CHOSEN)))
endef

# Without these two checks, a slip would start hours of the wrong work.
ifneq ($(and $(CHOSEN),$(filter test test-slow test-engine test-promises coverage,$(MAKECMDGOALS))),)
$(error Only test-all, bench, chaos and migrations take a NAME. For one suite, use `make test-all NAME=$(CHOSEN)`)
endif
NAMES := list $(call names_in,bench) $(call names_in,chaos) all slow promises faults servers browser compiled kubernetes
ALSO_TARGETS := engine static-stability
WITHOUT_NAME := $(filter-out $(ALSO_TARGETS),$(filter $(NAMES),$(MAKECMDGOALS)))
ifneq ($(WITHOUT_NAME),)
$(error There is no target $(WITHOUT_NAME). Did you mean NAME=$(firstword $(WITHOUT_NAME))?)
endif

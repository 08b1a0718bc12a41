# Definitions for `jq_check` (tests/kit.sh). jq reads them from $HOME/.jq, the only way to add some to any filter.

# Unlike jq's own, `all` is false for no values: an assertion about each record must not pass when there is none.
def all(values; condition): [values | condition] | length > 0 and (any(not) | not);
def all(condition): all(.[]; condition);
def all: all(.);

# For an assertion that may also hold for no values.
def none(values; condition): any(values; condition) | not;
def none(condition): none(.[]; condition);

module bareplane.test/oracles/constraints

go 1.27.0

require github.com/Masterminds/semver/v3 v3.5.0

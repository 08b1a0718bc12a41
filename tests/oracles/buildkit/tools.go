//go:build tools

// Package oracles pins BuildKit's daemon and its client, with which img-build
// builds in tests. Built by tests/servers/registry.sh outside the checkout.
package oracles

import (
	_ "github.com/moby/buildkit/cmd/buildctl"
	_ "github.com/moby/buildkit/cmd/buildkitd"
)

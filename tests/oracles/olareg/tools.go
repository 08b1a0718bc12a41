//go:build tools

// Package oracles pins olareg, a registry that knows what refers to an image
// (OCI 1.1), which Debian's does not. Built by tests/servers/registry.sh outside the checkout.
package oracles

import _ "github.com/olareg/olareg/cmd/olareg"

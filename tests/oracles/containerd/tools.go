//go:build tools

// Package oracles pins containerd 2, which checks configurations and runs the
// pods of the hosts' lab. Its dependencies conflict with those of Kubernetes.
package oracles

import (
	_ "github.com/containerd/containerd/v2/cmd/containerd"
	_ "github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2"
	_ "github.com/containerd/containerd/v2/cmd/ctr"
)

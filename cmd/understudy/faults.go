//go:build !powercut

package main

import "github.com/understudy-mq/understudy/cmd/internal/node"

// withFaults changes nothing in a released binary.
func withFaults(o node.Options) node.Options { return o }

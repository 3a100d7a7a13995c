//go:build !powercut

package main

import "github.com/cockroachdb/pebble/v2/vfs"

// disk has a node's data folder.
func disk(string) (vfs.FS, error) { return vfs.Default, nil }

// boot identifies the boot of the host with that folder.
func boot(string) string { return hostBoot() }

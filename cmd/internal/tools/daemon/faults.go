//go:build !powercut

package daemon

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/host/process"
	"github.com/understudy-mq/understudy/cmd/internal/node"
)

// disk returns the file system for a node's data directory.
func disk(string) (vfs.FS, error) { return vfs.Default, nil }

// boot returns an ID of the data directory's page cache.
func boot(data string) string { return process.CacheID(data) }

// withFaults is the hook for fault injection in test builds. In a released binary it changes
// nothing.
func withFaults(o node.Options) node.Options { return o }

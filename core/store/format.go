package store

import "github.com/cockroachdb/pebble/v2"

// format pins Pebble's file format, so that updating Pebble never makes a directory unreadable for
// older releases. Raise it only with a new feature level (entry.Level), and convert a directory
// only once the cluster has that level, which rules out a downgrade. Pebble's
// DB.RatchetFormatMajorVersion converts an open store.
const format = pebble.FormatValueSeparation

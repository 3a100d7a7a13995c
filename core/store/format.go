package store

import "github.com/cockroachdb/pebble/v2"

// format is the form in which Pebble keeps its files. A folder that has a later one cannot be
// opened by versions of ours whose Pebble does not know it, so it is raised by a decision of ours
// alone, never by taking up a newer Pebble: with a new feature level (entry.Level), and in a folder
// only once the cluster has that level, for then nobody goes back (DB.RatchetFormatMajorVersion
// does it while the store is open).
const format = pebble.FormatValueSeparation

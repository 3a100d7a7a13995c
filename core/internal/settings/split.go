package settings

import (
	"slices"

	"github.com/understudy-mq/understudy/core/message"
)

// SplitArguments returns a queue's arguments without those that its type does not support, and the
// names of the removed ones. A declare with them is refused at the feature level, but definitions
// from other versions may contain them.
func SplitArguments(level uint64, arguments []byte) (known []byte, unsupported []string) {
	t := message.TableOf(arguments)
	of := TypeOf(t)
	rejected := func(f message.Field) bool {
		return of.Rejects(f.Key) || CheckDeduplication(f, of, level) != ""
	}
	rest := slices.DeleteFunc(slices.Clone(t), rejected)
	if len(rest) == len(t) {
		return arguments, nil
	}
	for _, f := range t {
		if rejected(f) {
			unsupported = append(unsupported, f.Key)
		}
	}
	return message.AppendTable(nil, rest), unsupported
}

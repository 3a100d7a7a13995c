package main

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

// safetyCode has git's pathspecs for the code in which a bug can lose or repeat a message, or let two sites serve.
var safetyCode = strings.Fields(`
	core replication link session internal/discard
	amqp/sidecar amqp/internal/tunnel amqp/internal/exact amqp/v091/exact*
	cmd/internal/site cmd/internal/cluster cmd/internal/bridge/migration cmd/internal/host/datadir
	cmd/internal/node/leave.go cmd/internal/admin/management/placement.go cmd/internal/admin/management/streamgaps.go
	:!core/audit* :!cmd/internal/site/lastbackup :!cmd/internal/site/s3auth :!cmd/internal/site/visitors
	:!*_test.go :!*test/* :!*/testdata/* :!*/example/*`)

// change has the numbers of the new lines of each Go file. A file that git does not know yet has none, and is new as a whole.
type change map[string][]int

func (c change) has(file string, line int) bool {
	lines, changed := c[file]
	return changed && (lines == nil || slices.Contains(lines, line))
}

// readChange compares the safety code in the working tree with the last commit that it shares with since.
// If there are prefixes, it keeps only the files whose paths begin with one.
func readChange(since string, prefixes []string) (change, error) {
	// Git shows only by their colours which lines have moved.
	diff, err := toolchain.Output("git", append([]string{
		"-c", "color.diff.new=green", "-c", "color.diff.newMoved=blue", "diff", "--no-ext-diff", "--no-prefix", "-U0", "-M", "--color",
		"--color-moved=blocks", "--color-moved-ws=ignore-all-space", "--ws-error-highlight=none", "--merge-base", since, "--",
	}, safetyCode...)...)
	if err != nil {
		return nil, err
	}
	c := parseDiff(diff)
	unknown, err := toolchain.Output("git", append([]string{"ls-files", "--others", "--exclude-standard", "--"}, safetyCode...)...)
	for file := range strings.FieldsSeq(unknown) {
		if strings.HasSuffix(file, ".go") {
			c[file] = nil
		}
	}
	maps.DeleteFunc(c, func(file string, _ []int) bool {
		return len(prefixes) > 0 && !slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(file, prefix) })
	})
	return c, err
}

// diffLine matches a file's header, a hunk's header, a new line or a moved one.
var diffLine = regexp.MustCompile(`(?m)^\x1b\[(?:[\d;]*m\+\+\+ ([^\x1b\s]+)|[\d;]*m@@ \S+ \+(\d+)|(32)m\+|34m\+)`)

func parseDiff(diff string) change {
	c, file, line := change{}, "", 0
	for _, match := range diffLine.FindAllStringSubmatch(diff, -1) {
		switch {
		case match[1] != "":
			file = match[1]
		case match[2] != "":
			line, _ = strconv.Atoi(match[2]) // it has only digits
		default:
			if match[3] != "" && strings.HasSuffix(file, ".go") {
				c[file] = append(c[file], line)
			}
			line++
		}
	}
	return c
}

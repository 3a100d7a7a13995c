package manual

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// tutorialPage has complete programs, which the reader saves as files before running its commands.
const tutorialPage = "tutorial"

// programName matches the first line of a complete program, which has the name of its file.
var programName = regexp.MustCompile(`^# (\w+\.py)\n`)

// The page's expected output makes the checks: the sidecar must report a hidden
// failover, and the last command compares the worker's record with the published orders.
func TestTheTutorialLosesNoMessageWhenANodeIsKilled(t *testing.T) {
	t.Parallel()
	all, err := pages()
	if err != nil {
		t.Fatal(err)
	}
	files, commands := partition(all[tutorialPage], func(b *block) bool { return programName.MatchString(b.text) })
	python := programs.Pika(t)("").Path
	saveFiles := func(s *shell) {
		s.send(fmt.Sprintf("export PATH=%q:$PATH", filepath.Dir(python)))
		for _, b := range files.blocks {
			s.file(programName.FindStringSubmatch(b.text)[1], s.localize(b.text, localhost))
		}
	}
	follow(t, commands, func(*testing.T) func(*shell) { return saveFiles })
}

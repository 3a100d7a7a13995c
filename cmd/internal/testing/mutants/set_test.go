package mutants

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants/mutant"
	"github.com/understudy-mq/understudy/internal/facts"
)

const subject = `package p

import "fmt"

type span struct{ from, to int }

func sum(s span, values ...int) (total int) {
	for _, v := range values {
		if v < s.to {
			total += v + 1
		}
	}
	if total < 0 {
		fmt.Errorf("%d", s.to)
	}
	return total
}
`

const subjectTest = `package p

import "testing"

func TestSum(*testing.T) { println(sum(span{2, 7}, 1, 3, 7)) }
`

func TestEachMutantMakesTheChangeThatItNames(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{"go.mod": "module " + module + "\ngo 1.27\n", "p.go": subject, "p_test.go": subjectTest} {
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	set := New(root)
	if err := set.AddPackages([]string{"."}, ^Charges, nil); err != nil {
		t.Fatal(err)
	}
	set.Plant(set.List)
	binary, err := set.Build(".", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	ids := map[string]int{"none": 0}
	for _, m := range set.List {
		ids[m.Change] = m.ID
	}
	sums := facts.Table{
		"none": "6", "v < s.to is false": "0", "v < s.to is true": "14", "v < s.to has the other boundary": "14",
		"s.to reads from": "2", "v + 1 lacks the 1": "4", "total += v + 1 is dropped": "0",
		"for _, v := range values { ends after one round": "2", "for _, v := range values { skips its first round": "4",
	}
	if len(ids) != len(sums) {
		t.Errorf("the mutants are %v", set.List)
	}
	sums.Check(t, func(change string) string {
		result, _ := binary.Run(binary.Tests, time.Minute, time.Minute, fmt.Sprint(mutant.ActiveVariable, "=", ids[change]))
		var sum string
		_, _ = fmt.Sscan(string(result.Output), &sum)
		return sum
	})
}

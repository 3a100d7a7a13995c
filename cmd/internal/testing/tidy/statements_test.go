package tidy

import (
	"fmt"
	"go/ast"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const statementsFile = "amqp/internal/mqtt/testdata/statements.txt"

// standardsOfMQTT has the number of normative statements for each column of ids in statementsFile.
var standardsOfMQTT = []struct {
	version    string
	statements int
}{{"3.1.1", 141}, {"5.0", 251}}

func TestEveryStatementOfMQTTIsListedWithTestsThatExist(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(rootDir, statementsFile))
	if err != nil {
		t.Fatal(err)
	}
	declared := functionNames(t)
	ids := make([][]string, len(standardsOfMQTT))
	for line := range strings.Lines(string(text)) {
		switch line = strings.TrimSpace(line); {
		case line == "" || line[0] == '#':
		case line[0] == '[':
			checkStatementsHeading(t, strings.Trim(line, "[]"), declared)
		case strings.Count(line, "|") != len(ids):
			t.Errorf("%s: the row %q needs a column for each standard, and a summary", statementsFile, line)
		default:
			for i, column := range strings.Split(line, "|")[:len(ids)] {
				ids[i] = append(ids[i], strings.Fields(column)...)
			}
		}
	}
	for i, standard := range standardsOfMQTT {
		distinct := slices.Compact(slices.Sorted(slices.Values(ids[i])))
		if len(ids[i]) != standard.statements || len(distinct) != standard.statements {
			t.Errorf("MQTT %s has %d statements, but %d ids are listed, of which %d are distinct",
				standard.version, standard.statements, len(ids[i]), len(distinct))
		}
		for _, id := range distinct {
			section, number, _ := strings.Cut(id, "-")
			n, err := strconv.Atoi(number)
			// The ids of MQTT 5.0 skip 2.2.1-1.
			if before := fmt.Sprint(section, "-", n-1); err != nil || (n > 1 && before != "2.2.1-1" && !slices.Contains(distinct, before)) {
				t.Errorf("MQTT %s: %s is listed, but not the statement before it", standard.version, id)
			}
		}
	}
}

func checkStatementsHeading(t *testing.T, heading string, declared map[string]bool) {
	if slices.Contains([]string{"client:", "unused:"}, heading) {
		return
	}
	for name := range strings.SplitSeq(heading, " ") {
		if !strings.HasPrefix(name, "Test") || !declared[name] {
			t.Errorf("%s names the test %q, which does not exist", statementsFile, name)
		}
	}
}

// functionNames returns the names of the functions in all test files.
func functionNames(t *testing.T) map[string]bool {
	names := map[string]bool{}
	for _, f := range allSources(t) {
		for _, d := range f.ast.Decls {
			if d, ok := d.(*ast.FuncDecl); ok && f.test {
				names[d.Name.Name] = true
			}
		}
	}
	return names
}

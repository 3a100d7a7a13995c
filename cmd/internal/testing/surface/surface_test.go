package surface

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestARecordChangesOnlyOnRequest(t *testing.T) {
	const recorded = "a int\nc int\n"
	for _, c := range []struct {
		name, lines  string
		update       bool
		fault, after string
	}{
		{"unchanged", "c int,a int,a int", false, "", recorded},
		{"added", "a int,b int,c int", false, "make surface", recorded},
		{"added with update", "a int,c int,b int", true, "", "a int\nb int\nc int\n"},
		{"removed", "a int", false, "c int", recorded},
		{"removed with update", "a int", true, "", "a int\n"},
		{"changed with update", "a int,c string", true, "", "a int\nc string\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "record.txt")
			if err := os.WriteFile(path, []byte(recorded), 0o600); err != nil {
				t.Fatal(err)
			}
			err := check(path, strings.Split(c.lines, ","), c.update)
			if (err == nil) != (c.fault == "") || (err != nil && !strings.Contains(err.Error(), c.fault)) {
				t.Errorf("got error %v, want one with %q", err, c.fault)
			}
			if after, _ := os.ReadFile(path); string(after) != c.after {
				t.Errorf("the record is %q, want %q", after, c.after)
			}
		})
	}
}

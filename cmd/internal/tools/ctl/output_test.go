package ctl

import "testing"

func TestACSVCellIsNeverAFormula(t *testing.T) {
	for cell, want := range map[string]string{
		"=1+1": `"'=1+1"`, " @SUM(A1)": `"' @SUM(A1)"`, "+a": `"'+a"`, "-2+3": `"'-2+3"`, "-1": `"-1"`, `a="b"`: `"a=""b"""`, "": `""`,
	} {
		if got := csvCell(cell); got != want {
			t.Errorf("%q becomes %s, want %s", cell, got, want)
		}
	}
}

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const root = "../../../.."

func TestEveryBugFitsTheSourceAndNamesATest(t *testing.T) {
	bugs, err := readBugs()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := plant(root, bugs); err != nil {
		t.Error(err)
	}
	for _, b := range bugs {
		dir, test, _ := b.finder()
		function, _, _ := strings.Cut(test, "/")
		if !declaresTest(t, dir, function) {
			t.Errorf("bug %s: %s has no test %s: update bugs.yaml", b.Name, dir, function)
		}
	}
}

func declaresTest(t *testing.T, dir, function string) bool {
	names, err := filepath.Glob(filepath.Join(root, dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(text), "\nfunc "+function+"(") {
			return true
		}
	}
	return false
}

func TestABugIsFoundOnlyIfItMakesAPassingTestFail(t *testing.T) {
	const begun = "=== RUN   TestA\n"
	var (
		pass    = outcomeOf("TestA", []byte(begun+"--- PASS: TestA (0.00s)\n"), true)
		fail    = outcomeOf("TestA", []byte(begun+"--- FAIL: TestA (0.00s)\n"), false)
		skip    = outcomeOf("TestA", []byte(begun+"--- SKIP: TestA (0.00s)\n"), true)
		hang    = outcomeOf("TestA", []byte(begun+"panic: test timed out after 5m0s\n"), false)
		badFlag = outcomeOf("TestA", []byte("flag provided but not defined: -seed\n"), false)
	)
	runs := []outcome{pass, fail, skip, hang, badFlag}
	for i, clean := range runs {
		for j, buggy := range runs {
			got := verdict(clean, buggy)
			if (got == found) != (i == 0 && j == 1) {
				t.Errorf("the test %s without the bug and %s with it, and the verdict is %q", clean, buggy, got)
			}
		}
	}
}

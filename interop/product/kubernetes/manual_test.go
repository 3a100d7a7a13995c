//go:build interop

package kubernetes

import (
	"os"
	"regexp"
	"strings"
)

const (
	installPage = "docs/install.md"
	chartPage   = "deploy/chart/README.md"
)

var codeBlock = regexp.MustCompile("(?s)```(?:sh|yaml)\n(.*?)```")

// blocks returns the scripts and files in a section of the manual, with the image under test.
func (w *world) blocks(page, heading string) (list []string) {
	w.t.Helper()
	text, err := os.ReadFile(repository + "/" + page)
	must(w.t, err)
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, m := range codeBlock.FindAllStringSubmatch(section, -1) {
		list = append(list, strings.ReplaceAll(m[1], "REGISTRY/understudy:VERSION", image))
	}
	if len(list) == 0 {
		w.t.Fatalf("%s has no code under %q", page, heading)
	}
	return list
}

package manual

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// sample is the code that a Go fragment needs around it.
type sample struct {
	imports []string
	given   string
	runs    bool // whether to run it against a node, or only to compile it
}

// python returns the command that runs a program with pika or stomp.py.
func (s *shell) python(text string) string {
	s.t.Helper()
	if strings.Contains(text, "import stomp") {
		text = strings.Replace(text, `"localhost", 61613`, `"127.0.0.1", `+s.ports["61613"], 1)
		return programs.StompPy(s.t)("").Path + " " + s.file("sample.py", text) + "\n"
	}
	interpreter := programs.Python(s.t, "pika-"+pikaVersion, "pika=="+pikaVersion)("").Path
	return interpreter + " " + s.file("sample.py", strings.Replace(text, `"localhost"`, `"127.0.0.1", `+s.ports["5672"], 1)) + "\n"
}

// pikaVersion is the one that interop/clients/pika has installed.
const pikaVersion = "1.4.4"

// program builds a Go fragment and returns the command that runs it, if it can be run.
func (s *shell) program(x sample, text string) string {
	s.t.Helper()
	var all strings.Builder
	name := "sample" // a library is compiled without being linked
	if x.runs {
		name = "main"
	}
	all.WriteString("package " + name + "\n\nimport (\n")
	for _, line := range x.imports {
		all.WriteString("\t" + line + "\n")
	}
	text = strings.Replace(text, "@localhost", "@127.0.0.1:"+s.ports["5672"], 1)
	fmt.Fprintf(&all, ")\n\nfunc main() {\n%s\n%s\nif err != nil {\npanic(err)\n}\n}\n", x.given, text)
	here, err := os.Getwd()
	if err != nil {
		s.t.Fatal(err)
	}
	overlay, err := json.Marshal(map[string]map[string]string{
		"Replace": {filepath.Join(here, "sample", "main.go"): s.file("main.go", all.String())},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	built := filepath.Join(s.dir, "sample")
	if out, err := exec.Command("go", "build", "-overlay", s.file("overlay.json", string(overlay)),
		"-o", built, "./sample").CombinedOutput(); err != nil {
		s.t.Fatalf("%s\n%v: %s", &all, err, out)
	}
	if !x.runs {
		return "true\n"
	}
	return built + "\n"
}

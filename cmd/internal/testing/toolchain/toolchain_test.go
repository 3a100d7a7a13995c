package toolchain

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestATestThatIsSkippedOrMissingFailsTheCommand(t *testing.T) {
	for action, want := range map[string]string{"pass": "", "fail": "the reason", "skip": "a test was skipped", "": "no test ran"} {
		events := `{"Action":"pass","Package":"p"}`
		if action != "" {
			events = `{"Action":"run","Package":"p","Test":"T"}
{"Action":"output","Package":"p","Test":"T","Output":"the reason"}
{"Action":"` + action + `","Package":"p","Test":"T"}`
		}
		args := Test("pkgname")
		args = append(args[:len(args)-3], "sh", "-c", `echo "$EVENTS"; [ "$ACTION" != fail ]`) // in place of go test -json
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Env = append(os.Environ(), "EVENTS="+events, "ACTION="+action)
		if out, err := cmd.CombinedOutput(); (err == nil) != (want == "") || !strings.Contains(string(out), want) {
			t.Errorf("%q: %v, want %q in\n%s", action, err, want, out)
		}
	}
}

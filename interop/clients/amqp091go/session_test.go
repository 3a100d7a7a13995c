package amqp091go

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// built builds one of the programs.
func built(t *testing.T, name string) programs.Client {
	t.Helper()
	binary := filepath.Join(t.TempDir(), name)
	if err := programs.Run(".", "go", "build", "-o", binary, "./programs/"+name); err != nil {
		t.Fatal(err)
	}
	return func(_ string, args ...string) *exec.Cmd { return exec.Command(binary, args...) }
}

// sessionProgram builds programs/session. who selects whether the application or the library
// reconnects.
func sessionProgram(t *testing.T, who string) programs.Client {
	t.Helper()
	session := built(t, "session")
	return func(program string, _ ...string) *exec.Cmd { return session(program, who) }
}

func TestSessionOutlivesTwoNodesUnderTheApplicationsOwnLoop(t *testing.T) {
	sessionProgram(t, "loop").Session(t)
}

func TestSessionOutlivesTwoNodesUnderTheLibrarysRecovery(t *testing.T) {
	sessionProgram(t, "recovery").Session(t)
}

func TestSessionOutlivesThePrimaryUnderTheApplicationsOwnLoop(t *testing.T) {
	sessionProgram(t, "loop").TakeOver(t)
}

func TestSessionOutlivesThePrimaryUnderTheLibrarysRecovery(t *testing.T) {
	sessionProgram(t, "recovery").TakeOver(t)
}

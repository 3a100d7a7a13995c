package adminclient

import (
	"errors"
	"os"
	"slices"
	"syscall"

	"github.com/prometheus/procfs"
)

// EndWaits terminates the other processes of this program that run pre-stop. Kubernetes cannot interrupt a hook, and
// stops the container once that has ended.
func EndWaits() error {
	own, err := os.Executable()
	if err != nil {
		return err
	}
	all, err := procfs.AllProcs()
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(p procfs.Proc) bool {
		program, _ := p.Executable() // it is empty for a process that has ended, or that belongs to another user
		arguments, _ := p.CmdLine()
		return p.PID == os.Getpid() || program != own || len(arguments) < 2 || arguments[1] != "pre-stop"
	})
	if len(all) == 0 {
		return errors.New("no pre-stop is waiting here: run this in a pod that shows as Terminating")
	}
	for _, p := range all {
		err = errors.Join(err, syscall.Kill(p.PID, syscall.SIGTERM))
	}
	return err
}

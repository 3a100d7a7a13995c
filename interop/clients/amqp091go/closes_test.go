//go:build interop

package amqp091go

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestOrderlyClosesReportNoErrorAndDoNotHang(t *testing.T) {
	url := startBroker(t).url
	for _, version := range []string{"v1.10.0", "v1.17.0"} {
		t.Run(version, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.CopyFS(dir, os.DirFS("programs/closes")); err != nil {
				t.Fatal(err)
			}
			for _, args := range [][]string{{"mod", "init", "closes"}, {"get", "github.com/rabbitmq/amqp091-go@" + version}, {"build"}} {
				if err := programs.Run(dir, "go", args...); err != nil {
					t.Fatal(err)
				}
			}
			cmd := command(dir, filepath.Join(dir, "closes"))
			cmd.Env = append(os.Environ(), "AMQP_URL="+url)
			if out, err := cmd.CombinedOutput(); err != nil || string(out) != "1000 closes, 0 errors\n" {
				t.Errorf("%v: %s", err, out)
			}
		})
	}
}

package keycloak

import (
	"context"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

const version = "26.4.7"

// Server is a running Keycloak with an empty database in memory. Its administrator is admin, with
// the password admin.
type Server struct {
	URL   string
	Kcadm string // the path of its command line tool
}

// Start installs Keycloak from Maven and starts it on loopback, until the test ends.
func Start(t testing.TB) Server {
	t.Helper()
	const java = "JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UseG1GC -Xmx768m" // halves the start-up time
	home := programs.Install(t, "keycloak-"+version, func(dir string) error {
		archive := "keycloak-quarkus-dist-" + version + ".tar.gz"
		for _, command := range [][]string{
			{"mvn", "--batch-mode", "--quiet", "dependency:copy",
				"-Dartifact=org.keycloak:keycloak-quarkus-dist:" + version + ":tar.gz", "-DoutputDirectory=" + dir},
			{"tar", "-xzf", archive, "--strip-components=1"},
			{"env", java, "bin/kc.sh", "build", "--db=dev-mem"},
		} {
			if err := programs.Run(dir, command[0], command[1:]...); err != nil {
				return err
			}
		}
		return os.Remove(filepath.Join(dir, archive))
	})
	address := loopback.Addresses(t, 1)[0]
	host, port, _ := strings.Cut(address, ":")
	log, err := os.Create(filepath.Join(t.TempDir(), "keycloak.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(filepath.Join(home, "bin", "kc.sh"), "start", "--optimized", "--cache=local",
		"--http-enabled=true", "--http-host="+host, "--http-port="+port, "--hostname=http://"+address)
	cmd.Env = append(os.Environ(), java, "KC_BOOTSTRAP_ADMIN_USERNAME=admin", "KC_BOOTSTRAP_ADMIN_PASSWORD=admin")
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended, end := context.WithCancel(context.Background())
	go func() {
		_ = cmd.Wait()
		end()
	}()
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		<-ended.Done()
		if text, err := os.ReadFile(log.Name()); err == nil && t.Failed() {
			t.Logf("Keycloak's log:\n%s", text[max(0, len(text)-3000):])
		}
	})
	k := Server{URL: "http://" + address, Kcadm: filepath.Join(home, "bin", "kcadm.sh")}
	if err := harness.Await(10*time.Minute, func(ctx context.Context) error { return k.ready(ctx, ended) }); err != nil ||
		ended.Err() != nil {
		t.Fatalf("Keycloak has not started: %v", err)
	}
	return k
}

// ready returns nil once Keycloak serves, or has ended.
func (k Server) ready(ctx, ended context.Context) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, k.URL+"/realms/master", http.NoBody)
	if err != nil || ended.Err() != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return errors.New(answer.Status)
	}
	return nil
}

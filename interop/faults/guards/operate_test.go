package guards

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const token = "a-token-that-is-long-enough-for-the-link\n"

// startWithBackup starts a node that accepts the given tokens, and returns the arguments of a
// backup command that presents the token shown. The last argument is the backup's directory.
func startWithBackup(t *testing.T, accepted, shown string) (*harness.Node, []string) {
	n := harness.Start(t, harness.Options{Args: oneGroup, LinkTokens: file(t, accepted)}).Node(1)
	return n, []string{"backup", "run", "--source", n.Link, "--link-token-file", file(t, shown), "--to", t.TempDir()}
}

// restored restores a backup, and starts a node on it.
func restored(t *testing.T, backup []string, args ...string) *harness.Node {
	t.Helper()
	n := harness.New(t, harness.Options{Args: oneGroup}).Node(1)
	run(t, append([]string{"restore", "--from", backup[len(backup)-1], "--data", n.Data}, args...)...)
	check(t, n.Start(), n.WaitReady(bounded(t)))
	return n
}

func TestACommentInATokenFileIsNoToken(t *testing.T) {
	t.Parallel()
	const comment = "# token for the standby\n"
	_, backup := startWithBackup(t, comment+token, comment+"another-token\n")
	if out, err := command(t, backup...).CombinedOutput(); err == nil || !strings.Contains(string(out), "token") {
		t.Errorf("a backup with the comment as its token: %v\n%s", err, out)
	}
}

func TestARestoredNodeAdvertisesTheAddressThatItIsStartedWith(t *testing.T) {
	t.Parallel()
	_, backup := startWithBackup(t, token, token)
	run(t, backup...)
	n := restored(t, backup)
	harness.Eventually(t, func(context.Context) error {
		if out := run(t, "nodes", "list", "--admin-url", "http://"+n.Admin); !strings.Contains(out, n.Peer) {
			return fmt.Errorf("%s is not among the members:\n%s", n.Peer, out)
		}
		return nil
	})
}

func TestRestoreAtIncludesNothingLaterAlsoAfterARestart(t *testing.T) {
	t.Parallel()
	n, backup := startWithBackup(t, token, token)
	send(t, channel(t, n, "/", "q"), "q", "before")
	run(t, backup...)
	_, err := n.Terminate(bounded(t))
	check(t, err)
	time.Sleep(1500 * time.Millisecond) // cluster time falls behind
	check(t, n.Start(), n.WaitReady(bounded(t)))
	follow := command(t, append(backup, "--follow")...)
	check(t, follow.Start())
	defer func() { _ = follow.Process.Kill() }()
	ch := channel(t, n, "/")
	harness.Eventually(t, func(ctx context.Context) error {
		if link, err := n.LinkStatus(ctx); err != nil || len(link.Readers) == 0 {
			return errors.Join(errors.New("the backup does not read yet"), err)
		}
		return nil
	})
	time.Sleep(1100 * time.Millisecond) // the restore point must be after the start of the backup
	at := time.Now()
	time.Sleep(50 * time.Millisecond)
	send(t, ch, "q", "after")
	time.Sleep(1100 * time.Millisecond) // the restore point must be before the end of the backup
	send(t, ch, "q", "last")
	check(t, follow.Process.Signal(syscall.SIGTERM), follow.Wait())

	q, err := restored(t, backup, "--at", at.Format(time.RFC3339Nano)).Queue(bounded(t), "q")
	if err != nil || q.Messages != 1 {
		t.Errorf("%d messages are restored, want only the one from before: %v", q.Messages, err)
	}
}

// The systemd unit does not restart a node after exit code 2, which means wrong settings.
func TestACrashDoesNotLookLikeWrongSettings(t *testing.T) {
	t.Parallel()
	a := loopback.Addresses(t, 3)
	serve := command(t, "serve", "--groups", "1", "--amqp", a[0], "--admin", a[1], "--peer", a[2])
	check(t, serve.Start())
	awaitLive(t, a[1])
	check(t, serve.Process.Signal(syscall.SIGABRT))
	if err := serve.Wait(); err == nil || serve.ProcessState.ExitCode() == 2 {
		t.Errorf("the crash ended with %v", serve.ProcessState)
	}
}

func TestSettingsFromAPipeAreUsed(t *testing.T) {
	t.Parallel()
	a, data := loopback.Addresses(t, 3), filepath.Join(t.TempDir(), "data")
	serve := command(t, "serve", "--config", "/dev/stdin", "--groups", "1", "--amqp", a[0], "--admin", a[1], "--peer", a[2])
	serve.Stdin = strings.NewReader("data: " + data + "\n")
	check(t, serve.Start())
	defer func() {
		_ = serve.Process.Kill()
		_ = serve.Wait()
	}()
	awaitLive(t, a[1])
	if _, err := os.Stat(data); err != nil {
		t.Errorf("the node does not use the data directory of its settings: %v", err)
	}
}

func awaitLive(t *testing.T, admin string) {
	t.Helper()
	harness.Eventually(t, func(context.Context) error {
		return command(t, "health", "live", "--admin-url", "http://"+admin).Run()
	})
}

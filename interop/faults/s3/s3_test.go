//go:build interop

package s3

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/conda"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	user, secret = "backups", "a-secret-of-the-tests"
	bucket       = "backups"
	place        = "s3://" + bucket + "/cluster"
	messages     = 40 // 1 MiB each, so that the snapshot needs a multipart upload
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func minioBinary(t *testing.T) string {
	t.Helper()
	if path := os.Getenv("UNDERSTUDY_MINIO"); path != "" {
		return path
	}
	path, err := conda.Install("understudy/minio", "bin/minio", "minio-server")
	check(t, err)
	return path
}

// startMinIO starts a server with an empty bucket that has Object Lock, and returns its address.
func startMinIO(t *testing.T) string {
	t.Helper()
	addresses := loopback.Addresses(t, 2)
	server := exec.Command(minioBinary(t), "server", "--quiet", "--address", addresses[0], "--console-address", addresses[1], t.TempDir())
	server.Env = []string{
		"HOME=" + t.TempDir(), "MINIO_ROOT_USER=" + user, "MINIO_ROOT_PASSWORD=" + secret,
		"MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off", "MINIO_BROWSER=off",
	}
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, server.Start())
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
	client, err := minio.New(addresses[0], &minio.Options{Creds: credentials.NewStaticV4(user, secret, ""), MaxRetries: 1})
	check(t, err)
	harness.Eventually(t, func(ctx context.Context) error {
		return client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{ObjectLocking: true})
	})
	return addresses[0]
}

// stalling is a body that stops after 3 MiB until the test ends.
func stalling(t *testing.T, body io.ReadCloser, over <-chan struct{}) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		_, _ = io.CopyN(w, body, 3<<20)
		select {
		case <-over:
		case <-t.Context().Done():
		}
		_ = w.CloseWithError(errors.New("stalled"))
		_ = body.Close()
	}()
	return r
}

// stallingProxy forwards to a server and stalls in the first large upload and the first large
// download.
func stallingProxy(t *testing.T, address string) string {
	const large = 8 << 20
	var uploaded, downloaded atomic.Bool
	abandoned := make(chan struct{}) // closed once the client has given up the stalled upload
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.ModifyResponse = func(r *http.Response) error {
		if r.ContentLength > large && !downloaded.Swap(true) {
			r.Body = stalling(t, r.Body, r.Request.Context().Done())
		}
		return nil
	}
	var retried atomic.Bool
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > large && !uploaded.Swap(true) {
			r.Body = stalling(t, r.Body, abandoned)
		} else if r.ContentLength > large && !retried.Swap(true) {
			close(abandoned)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// command returns a subcommand that uses the store at an address.
func command(t *testing.T, address string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, harness.Binary(t), args...)
	cmd.Env = []string{
		"AWS_ENDPOINT_URL=http://" + address, "AWS_REGION=us-east-1", "AWS_ACCESS_KEY_ID=" + user, "AWS_SECRET_ACCESS_KEY=" + secret,
	}
	return cmd
}

// understudy runs a subcommand, and returns all that it printed.
func understudy(t *testing.T, address string, args ...string) string {
	t.Helper()
	out, err := command(t, address, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return string(out)
}

func channel(t *testing.T, n *harness.Node) *amqp.Channel {
	t.Helper()
	conn, err := amqp.Dial(n.URL())
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	check(t, err)
	_, err = ch.QueueDeclare("q", true, false, false, false, nil)
	check(t, errors.Join(err, ch.Confirm(false)))
	return ch
}

func TestBackupAndRestore(t *testing.T) {
	t.Run("direct", func(t *testing.T) {
		store := startMinIO(t)
		backUpAndRestore(t, store, store)
	})
	t.Run("behind a proxy that stalls", func(t *testing.T) {
		store := startMinIO(t)
		// The backup reads its files back, so the restore needs a proxy that has not stalled yet.
		backedUp, restored := backUpAndRestore(t, stallingProxy(t, store), stallingProxy(t, store), "--s3-stall-timeout=3s")
		if !strings.Contains(backedUp, "has stalled") || !strings.Contains(restored, "has stalled") {
			t.Errorf("a stall is not logged:\n%s\n%s", backedUp, restored)
		}
	})
	t.Run("with the default stall timeout", func(t *testing.T) {
		store := startMinIO(t)
		backUpAndRestore(t, stallingProxy(t, store), store)
	})
}

// startFilled starts a node with messages, and returns their bodies and the arguments of a backup.
func startFilled(t *testing.T) (source *harness.Node, bodies [][]byte, run []string) {
	token := filepath.Join(t.TempDir(), "token")
	check(t, os.WriteFile(token, []byte("may read\n"), 0o600))
	source = harness.Start(t, harness.Options{LinkTokens: token, Args: []string{"--groups", "1"}}).Node(1)
	ch, bodies := channel(t, source), make([][]byte, messages)
	for i := range bodies {
		bodies[i] = make([]byte, 1<<20)
		_, _ = rand.Read(bodies[i])
		confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{Body: bodies[i]})
		if err != nil || !confirm.Wait() {
			t.Fatalf("message %d is not confirmed: %v", i, err)
		}
	}
	return source, bodies, []string{"backup", "run", "--source", source.Link, "--link-token-file", token, "--to", place, "--keep", "1"}
}

// backUpAndRestore returns the output of the first backup and of the restore.
func backUpAndRestore(t *testing.T, store, restoreFrom string, flags ...string) (backedUp, restored string) {
	source, bodies, run := startFilled(t)
	backedUp = understudy(t, store, append(run, flags...)...)
	if again := understudy(t, store, run...); strings.Contains(again, "could not be removed") {
		t.Errorf("pruning: %s", again)
	}
	if list := understudy(t, store, "backup", "list", "--from", place, "--json"); strings.Count(list, `"id"`) != 1 {
		t.Errorf("--keep 1 has left %s", list)
	}
	if status := understudy(t, store, "status", "--admin-url", "http://"+source.Admin); !strings.Contains(status, "s ago") {
		t.Errorf("the status has no age of the backup:\n%s", status)
	}

	target := harness.New(t, harness.Options{Args: []string{"--groups", "1"}}).Node(1)
	restored = understudy(t, restoreFrom, append([]string{"restore", "--from", place, "--data", target.Data}, flags...)...)
	understudy(t, store, "backup", "verify", "--from", place)
	check(t, target.Start())
	check(t, target.WaitReady(t.Context()))
	ch := channel(t, target)
	for i, want := range bodies {
		if d, _, err := ch.Get("q", true); err != nil || !bytes.Equal(d.Body, want) {
			t.Fatalf("restored message %d has %d bytes: %v", i, len(d.Body), err)
		}
	}
	return backedUp, restored
}

package tracing

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/internal/spans"
	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// This test exports spans over gRPC. The package's other tests use HTTP.
func TestSpansArriveAtTheCollectorsReceiverOverGRPC(t *testing.T) {
	r, grpc, _ := startCollector(t)
	x := dial(t, harness.Start(t, harness.Options{
		Args: []string{"--otlp-endpoint", grpc},
		Env:  []string{"OTEL_EXPORTER_OTLP_PROTOCOL=grpc"},
	}).Node(1), nil)
	for _, length := range []int{1, 94, 95, 255} { // protobuf encodes these spans' lengths in one byte or two
		queue := strings.Repeat("q", length)
		x.declare(queue, nil)
		x.publish(queue, "m", "")
		if s := find(t, r, "publish "+queue, any); s.Parent != "b7ad6b7169203331" || s.Text("messaging.destination.name") != queue {
			t.Errorf("%+v", s)
		}
	}
}

// startCollector starts the Collector's receiver, and returns where its spans end up and its URLs.
func startCollector(t *testing.T) (r *spans.Receiver, grpc, web string) {
	t.Helper()
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "50")
	r, err := spans.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	at := loopback.Addresses(t, 2)
	startModule(t, "collector", ".", at, at[0], at[1], r.URL())
	return r, "http://" + at[0], "http://" + at[1]
}

// startModule builds a program of the module in a directory, starts it, and waits until it listens.
func startModule(t *testing.T, folder, program string, listens []string, args ...string) {
	t.Helper()
	sum := sha256.New()
	for _, name := range []string{"go.sum", "main.go"} {
		b, _ := os.ReadFile(filepath.Join(folder, name)) // not every module has a main.go
		sum.Write(b)
	}
	dir := programs.Install(t, fmt.Sprintf("%s-%x", folder, sum.Sum(nil)), func(dir string) error {
		return programs.Run(folder, "go", "build", "-ldflags=-s -w", "-o", filepath.Join(dir, folder), program)
	})
	cmd := exec.Command(filepath.Join(dir, folder), args...)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	for _, address := range listens {
		harness.Eventually(t, func(context.Context) error {
			c, err := net.Dial("tcp", address)
			if err != nil {
				return err
			}
			return c.Close()
		})
	}
}

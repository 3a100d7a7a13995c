//go:build interop

package s3

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// writeCertificate writes a self-signed certificate for the loopback address, with its key.
func writeCertificate(t *testing.T) (cert, key string) {
	public, private, err := ed25519.GenerateKey(nil)
	check(t, err)
	self := &x509.Certificate{
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().AddDate(1, 0, 0), IsCA: true, BasicConstraintsValid: true,
	}
	signed, err := x509.CreateCertificate(rand.Reader, self, self, public, private)
	check(t, err)
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	check(t, err)
	return writePEM(t, "CERTIFICATE", signed), writePEM(t, "PRIVATE KEY", encoded)
}

func writePEM(t *testing.T, kind string, content []byte) string {
	return writeFile(t, string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content})))
}

func writeFile(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// operator runs subcommands against one node of a TLS cluster, without any AWS variables.
type operator struct {
	t    *testing.T
	node *harness.Node
	ca   string
}

func (o operator) try(args ...string) (string, error) {
	cmd := command(o.t, "", args...)
	cmd.Env = []string{"UNDERSTUDY_ADMIN_URL=https://" + o.node.Admin, "UNDERSTUDY_ADMIN_CA=" + o.ca}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return string(out), nil
}

func (o operator) run(args ...string) {
	o.t.Helper()
	out, err := o.try(args...)
	check(o.t, err)
	o.t.Logf("%s\n%s", args[:2], out)
}

func (o operator) awaitReady() {
	harness.Eventually(o.t, func(context.Context) error {
		conn, err := amqp.Dial(o.node.URL())
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

func (o operator) publish() {
	o.awaitReady()
	confirm, err := channel(o.t, o.node).PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{Body: make([]byte, 1<<20)})
	if err != nil || !confirm.Wait() {
		o.t.Fatalf("a message is not confirmed: %v", err)
	}
}

// awaitBackup waits until the backup covers a time, and returns its ID and the node that takes it.
func (o operator) awaitBackup(covers time.Time) (id string, node int) {
	var status struct {
		State, Node, Backup string
		Until               time.Time
	}
	harness.Eventually(o.t, func(context.Context) error {
		time.Sleep(time.Second)
		out, err := o.try("backup", "show", "--json")
		if err != nil || json.Unmarshal([]byte(out), &status) != nil || status.State != "running" || status.Until.Before(covers) {
			return fmt.Errorf("the status is %s (error: %v)", out, err)
		}
		return nil
	})
	_, err := fmt.Sscanf(status.Node, "understudy@%d", &node)
	check(o.t, err)
	return status.Backup, node
}

func (o operator) wantRestored(count int, flags ...string) {
	target := harness.New(o.t, harness.Options{Args: []string{"--groups", "1"}}).Node(1)
	o.run(append([]string{"restore", "--data", target.Data}, flags...)...)
	check(o.t, target.Start())
	check(o.t, target.WaitReady(o.t.Context()))
	if q, err := channel(o.t, target).QueueDeclarePassive("q", true, false, false, false, nil); err != nil || q.Messages != count {
		o.t.Errorf("%d messages were restored, want %d (error: %v)", q.Messages, count, err)
	}
}

func TestOneCommandBacksUpATLSClusterThroughTheLossOfANode(t *testing.T) {
	front := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: startMinIO(t)}))
	t.Cleanup(front.Close)
	store := []string{
		"--s3-endpoint", front.URL, "--s3-ca", writePEM(t, "CERTIFICATE", front.Certificate().Raw),
		"--s3-credentials-file", writeFile(t, user+":"+secret),
	}
	cert, key := writeCertificate(t)
	cluster := harness.New(t, harness.Options{Nodes: 3, Direct: true, Args: []string{
		"--groups", "1", "--admin-tls-cert", cert, "--admin-tls-key", key,
		"--peer-tls-cert", cert, "--peer-tls-key", key, "--peer-tls-ca", cert,
	}})
	for _, n := range cluster.Members() {
		check(t, n.Start())
	}
	o := operator{t, cluster.Node(1), cert}
	for range messages {
		o.publish()
	}

	set := slices.Clip(append([]string{"backup", "set", "--to", place}, store...))
	for wrong, reason := range map[string]string{
		"--to=s3://missing": "does not exist",
		"--s3-ca=" + cert:   "--s3-ca",
		"--s3-credentials-file=" + writeFile(t, user+":wrong"): "signature",
	} {
		if _, err := o.try(append(set, wrong)...); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%s returns %v, want a refusal with %q", wrong, err, reason)
		}
	}
	o.run(set...)
	o.run("backup", "show")

	before, runner := o.awaitBackup(time.Time{})
	cluster.Node(runner).Kill9()
	o.node = cluster.Node(runner%3 + 1)
	o.publish()
	chosen := time.Now().Add(2 * time.Second).Truncate(time.Second)
	time.Sleep(time.Until(chosen) + time.Second)
	o.publish()
	if after, _ := o.awaitBackup(chosen.Add(time.Second)); after != before {
		t.Errorf("backup %s was not resumed", before)
	}
	o.wantRestored(messages+1, append(store, "--from", place, "--at", chosen.Format(time.RFC3339))...)

	own := t.TempDir()
	o.run("backup", "run", "--to", own)
	o.wantRestored(messages+2, "--from", own)
}

package simulation

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
	"github.com/understudy-mq/understudy/replication/durable"
)

func TestANodeJoinsWhileClientsWork(t *testing.T) {
	Run(t, 2, func(w *World) {
		Cluster(2)(w)
		traffic := Queues(w)
		w.Sites[0].AddJoiner().Start()
		w.AwaitReady()
		traffic.AwaitProgress()
		traffic.Finish()
		w.Check(EqualReplicas, Healthy)
	})
}

func TestAShovelMovesAMessageToAnotherSite(t *testing.T) {
	Run(t, 1, func(w *World) {
		from, to := w.AddSite("a", 1).Nodes[0], w.AddSite("b", 1).Nodes[0]
		from.Start()
		to.Start()
		w.AwaitReady()
		const queue = "/api/queues/%2F/orders"
		for _, n := range w.Nodes() {
			w.Must("declare", w.Operator.Call(n, http.MethodPut, queue, map[string]any{"durable": true}, nil))
		}
		message := map[string]any{"routing_key": "orders", "payload": "order", "payload_encoding": "string", "properties": struct{}{}}
		w.Must("publish", w.Operator.Call(from, http.MethodPost, "/api/exchanges/%2F/amq.default/publish", message, nil))
		shovel := map[string]string{"src-uri": "amqp://", "src-queue": "orders", "dest-uri": to.AMQPURL(), "dest-queue": "orders"}
		w.Must("add the shovel", w.Operator.Call(from, http.MethodPut, "/api/parameters/shovel/%2F/s",
			map[string]any{"value": shovel}, nil))
		w.Await("the message arrives", func() error {
			var q api.Queue
			if err := w.Operator.Get(to, queue, &q); err != nil || q.Messages != 1 {
				return fmt.Errorf("the queue has %d messages (error: %v)", q.Messages, err)
			}
			return nil
		})
	})
}

func TestABackupReachesADirectoryAndAnS3Store(t *testing.T) {
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL_S3": "http://store:9000", "AWS_REGION": "us-east-1", "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
		"AWS_ACCESS_KEY_ID": "simulated", "AWS_SECRET_ACCESS_KEY": "simulated", "NO_PROXY": "*",
	} {
		t.Setenv(name, value)
	}
	Run(t, 1, func(w *World) {
		site := w.AddSite("a", 1)
		site.Nodes[0].ServeLink()
		site.Start()
		w.AwaitReady()
		store := s3mem.New()
		w.Must("create the bucket", store.CreateBucket("backups"))
		w.Serve("store", ":9000", gofakes3.New(store).Server())
		host := platform.Host{Network: w.Network.Host("backup"), FS: pagecache.New(1)}
		w.Must("write the token", durable.Replace(host.FS, "/token", []byte(LinkToken)))
		w.Must("make the directory", host.FS.MkdirAll("/backups", 0o700))
		ctx, cancel := context.WithTimeout(context.Background(), Timeout)
		defer cancel()
		quiet := slog.New(slog.DiscardHandler)
		secure, err := standby.ClientTLS(w.Certificate("backup"), quiet)
		w.Must("read the certificate", err)
		for _, where := range []string{"/backups", "s3://backups"} {
			place, err := backup.PlaceOptions{Host: host, Logger: quiet}.Open(ctx, where)
			w.Must("open "+where, err)
			_, err = backup.Run(ctx, backup.RunOptions{
				Host: host, Sources: site.LinkAddresses(), TokenFile: "/token", TLS: secure, To: place, Logger: quiet,
			})
			w.Must("back up to "+where, err)
			list, err := backup.List(ctx, place)
			w.Must("list "+where, err)
			if faults, err := backup.Verify(ctx, list[0], func(_, _ int64) {}); err != nil || len(faults) > 0 {
				w.Errorf("the backup in %s has the faults %v (error: %v)", where, faults, err)
			}
		}
	})
}

func TestANodeLocksItsDirectoryAndServesItsSocket(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(1)(w)
		n := w.Nodes()[0]
		_, err := datadir.Open(n.disk, dataDir, datadir.Program{})
		if err == nil || !strings.Contains(err.Error(), "in use by another process") {
			w.Errorf("a second process opens the directory with the error %v", err)
		}
		conn, err := w.Network.Host(n.Name).DialContext(context.Background(), "unix", dataDir+"/"+datadir.SocketFile)
		w.Must("connect to the socket", err)
		defer conn.Close()
		_, err = io.WriteString(conn, "GET /api/cluster HTTP/1.0\r\n\r\n")
		w.Must("send a request without a password", err)
		if answer, err := io.ReadAll(conn); !strings.HasPrefix(string(answer), "HTTP/1.0 200") {
			w.Errorf("the socket answers %q (error: %v)", answer, err)
		}
	})
}

//go:build interop

package kubernetes

import (
	"net"
	"net/http"
	"path/filepath"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// thirdSite is the address of the witness and the S3 store.
const thirdSite = "192.0.2.254"

var thirdSiteNames = []string{"witness.example.com", "s3.example.com"}

// startStores starts the witness and an S3 store with the bucket backups. It writes the files with
// which nodes reach them to the user's directory.
func (w *world) startStores() {
	w.run(`openssl req -x509 -newkey rsa:2048 -days 365 -nodes -subj /CN=stores -keyout stores.key -out stores.crt \
	-addext subjectAltName=DNS:witness.example.com,DNS:s3.example.com
echo a-key:a-secret-key >s3-credentials`)
	cert, key := filepath.Join(w.dir, "stores.crt"), filepath.Join(w.dir, "stores.key")
	witness, peer := "https://"+thirdSite+":2379", "http://"+thirdSite+":2380"
	w.daemon(w.dir, "etcd", "--data-dir=witness", "--listen-client-urls="+witness, "--advertise-client-urls="+witness,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer,
		"--cert-file="+cert, "--key-file="+key)

	buckets := s3mem.New()
	must(w.t, buckets.CreateBucket("backups"))
	l, err := net.Listen("tcp", thirdSite+":443")
	must(w.t, err)
	server := &http.Server{Handler: gofakes3.New(buckets).Server()}
	w.t.Cleanup(func() { _ = server.Close() })
	w.work.Go(func() { _ = server.ServeTLS(l, cert, key) })
}

package main

import (
	"bytes"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

func TestAVhostsRestoreWritesNothingReadableToItsTemporaryDirectory(t *testing.T) {
	t.Parallel()
	const secret = "Xq7confidentialZ3"
	s := serveNode(t)
	backups, scratch := t.TempDir(), t.TempDir()
	wantSuccess(t, "queues add "+secret+" --admin-url "+s.admin, "")
	wantSuccess(t, "backup run --to "+backups+" --admin-url "+s.admin, "")

	var files atomic.Int64
	check := func(path string, _ fs.DirEntry, _ error) error {
		if content, err := os.ReadFile(path); err == nil {
			files.Add(1)
			if bytes.Contains(content, []byte(secret)) {
				t.Errorf("a killed command would leave %s readable", path)
			}
		}
		return nil
	}
	node, err := url.Parse(s.admin)
	succeeds(t, err)
	forward := httputil.NewSingleHostReverseProxy(node)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/parts") {
			_ = filepath.WalkDir(scratch, check) // check returns no error
		}
		r.Header["X-Forwarded-For"] = nil // guest must look local
		forward.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	wantSuccess(t, "vhosts restore / --as restored --from "+backups+" --scratch "+scratch+" --admin-url "+proxy.URL, "is restored")
	if files.Load() == 0 {
		t.Error("the temporary directory had no file")
	}
}

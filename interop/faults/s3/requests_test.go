//go:build interop

package s3

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

var uploadYear = regexp.MustCompile(`(<Initiated>|<LastModified>)\d{4}`)

// watched starts a proxy to the S3 server that forwards the requests that pass returns true for.
// Open uploads appear years old through it.
func watched(t *testing.T, address string, pass func(*http.Request) bool) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.ModifyResponse = func(r *http.Response) error {
		if q := r.Request.URL.Query(); r.Request.Method != http.MethodGet || (!q.Has("uploads") && !q.Has("uploadId")) {
			return nil
		}
		text, err := io.ReadAll(r.Body)
		_ = r.Body.Close()
		r.Body = io.NopCloser(bytes.NewReader(uploadYear.ReplaceAll(text, []byte("${1}2020"))))
		return err
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if pass(r) {
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// Amazon's buckets with Object Lock refuse an upload without a checksum.
func TestEveryUploadHasAChecksum(t *testing.T) {
	var uploads atomic.Int64
	_, _, run := startFilled(t)
	understudy(t, watched(t, startMinIO(t), func(r *http.Request) bool {
		if r.Method == http.MethodPut {
			uploads.Add(1)
			if r.Header.Get("Content-Md5") == "" {
				t.Errorf("%s has no Content-MD5", r.URL.Path)
			}
		}
		return true
	}), run...)
	if uploads.Load() == 0 {
		t.Error("nothing was uploaded")
	}
}

func TestPruningRemovesTheUploadOfAKilledRunAndDeletesInBulk(t *testing.T) {
	store := startMinIO(t)
	_, _, run := startFilled(t)
	uploading := make(chan string, 100)
	killed := command(t, watched(t, store, func(r *http.Request) bool {
		if !r.URL.Query().Has("partNumber") {
			return true
		}
		uploading <- strings.TrimPrefix(r.URL.Path, "/"+bucket+"/")
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
		return false
	}), run...)
	ended := make(chan error, 1)
	check(t, killed.Start())
	go func() { ended <- killed.Wait() }()
	var key string
	select {
	case key = <-uploading:
	case err := <-ended:
		t.Fatalf("the backup ended without a multipart upload: %v", err)
	}
	check(t, killed.Process.Kill())
	<-ended

	proxy := watched(t, store, func(r *http.Request) bool {
		if r.Method == http.MethodDelete && !r.URL.Query().Has("uploadId") {
			t.Errorf("%s is deleted by a request of its own", r.URL.Path)
		}
		return true
	})
	understudy(t, proxy, run...)
	understudy(t, proxy, run...)
	client, err := minio.NewCore(store, &minio.Options{Creds: credentials.NewStaticV4(user, secret, "")})
	check(t, err)
	if page, err := client.ListMultipartUploads(t.Context(), bucket, key, "", "", "", 10); err != nil || len(page.Uploads) > 0 {
		t.Errorf("%d uploads of %s are still open: %v", len(page.Uploads), key, err)
	}
}

package source

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/link/internal/duplex"
)

func TestARangeIsCompressedOnRequest(t *testing.T) {
	content := strings.Repeat("a snapshot ", 10_000)
	serve := compressing(func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(content))
	})
	get := func(ranges, compression string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("Range", ranges)
		r.Header.Set(duplex.CompressionHeader, compression)
		serve(w, r)
		return w
	}
	w := get("bytes=5-", duplex.Zstd)
	if w.Header().Get(duplex.CompressionHeader) != duplex.Zstd || w.Body.Len() > len(content)/10 {
		t.Fatalf("%d bytes with %v", w.Body.Len(), w.Header())
	}
	r, err := duplex.Decompress(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); err != nil || string(got) != content[5:] {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if w := get("bytes=5-", "unknown"); w.Header().Get(duplex.CompressionHeader) != "" || w.Body.String() != content[5:] {
		t.Errorf("an unknown compression: %d bytes with %v", w.Body.Len(), w.Header())
	}
	if w := get("bytes=999999-", duplex.Zstd); w.Header().Get(duplex.CompressionHeader) != "" {
		t.Errorf("status %d is compressed", w.Code)
	}
}

package page

import (
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"testing"
)

// bytesMax limits the total transferred size of the web UI's files.
const bytesMax = 150_000

func get(path, accept string) *httptest.ResponseRecorder {
	r := httptest.NewRequest("GET", path, nil)
	if accept != "" {
		r.Header.Set("If-None-Match", accept)
	}
	w := httptest.NewRecorder()
	Serve(w, r)
	return w
}

func TestTheWebUIRunsOnlyItsOwnScriptsAndCannotBeFramed(t *testing.T) {
	for name, kind := range map[string]string{
		"/":                 "text/html",
		"/static/app.js":    "javascript",
		"/static/style.css": "text/css",
		"/static/icon.svg":  "image/svg+xml",
	} {
		w := get(name, "")
		h := w.Header()
		if w.Code != 200 || !strings.Contains(h.Get("Content-Type"), kind) || h.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: %d %v", name, w.Code, h)
		}
		for _, rule := range []string{
			"default-src 'none'", "script-src 'self'", "frame-ancestors 'none'", "base-uri 'none'", "form-action 'none'",
		} {
			if got := h.Get("Content-Security-Policy"); !strings.Contains(got, rule) || strings.Contains(got, "unsafe") {
				t.Errorf("%s: the policy %q lacks %s", name, got, rule)
			}
		}
		if again := get(name, h.Get("ETag")); again.Code != 304 {
			t.Errorf("%s: %d for who has it already, want 304", name, again.Code)
		}
	}
	for _, name := range []string{"/static", "/static/", "/static/vendor", "/static/nothing.js", "/static/../page.go", "/page.go"} {
		if w := get(name, ""); w.Code != 404 {
			t.Errorf("%s: %d, want 404", name, w.Code)
		}
	}
}

func TestGzipServesTheSameContentInFewerBytes(t *testing.T) {
	r := httptest.NewRequest("GET", "/static/app.js", nil)
	r.Header.Set("Accept-Encoding", "gzip, br")
	w := httptest.NewRecorder()
	Serve(w, r)
	plain := get("/static/app.js", "").Body.String()
	sent := w.Body.Len()
	unpacked, err := gzip.NewReader(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(unpacked)
	if err != nil || string(text) != plain || sent >= len(plain) || w.Header().Get("Content-Encoding") != "gzip" ||
		!strings.Contains(w.Header().Get("Content-Type"), "javascript") {
		t.Errorf("%d bytes sent for %d: %v, %v", sent, len(plain), w.Header(), err)
	}
}

// eachFile calls visit for each embedded file.
func eachFile(t *testing.T, visit func(name, text string)) {
	t.Helper()
	err := fs.WalkDir(files, "static", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := files.ReadFile(name)
		visit(name, string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// forbidden matches constructs that could run text as code or load from another site. Elements must
// be created with Preact, which escapes text.
var forbidden = regexp.MustCompile(`(?i)innerHTML|outerHTML|insertAdjacent|document\.write|\beval\b|new Function|\bstyle="|https?://|["'(]//`)

func TestNothingMakesCodeOfTextOrLoadsFromElsewhere(t *testing.T) {
	total := 0
	eachFile(t, func(name, text string) {
		total += len(packed()[name])
		if path.Dir(name) == "static/vendor" {
			return
		}
		text = strings.ReplaceAll(text, `xmlns="http://www.w3.org/2000/svg"`, "")
		if found := forbidden.FindString(text); found != "" {
			t.Errorf("%s has %s", name, found)
		}
	})
	if total > bytesMax {
		t.Errorf("the page has %d bytes, %d are allowed", total, bytesMax)
	}
	t.Logf("%d bytes", total)
}

// vendored is a line of LICENSES.txt: file, package@version, licence, checksum.
var vendored = regexp.MustCompile(`(?m)^(\S+) +(\S+)@(\S+) +(\S+) +([0-9a-f]{64})$`)

func TestVendoredFilesAreListedWithTheirLicenceAndUnchanged(t *testing.T) {
	list, err := files.ReadFile("static/vendor/LICENSES.txt")
	if err != nil {
		t.Fatal(err)
	}
	sums := map[string]string{}
	for _, line := range vendored.FindAllStringSubmatch(string(list), -1) {
		sums["static/vendor/"+line[1]] = line[5]
	}
	eachFile(t, func(name, text string) {
		if path.Dir(name) != "static/vendor" || path.Base(name) == "LICENSES.txt" {
			return
		}
		if got := fmt.Sprintf("%x", sha256.Sum256([]byte(text))); got != sums[name] {
			t.Errorf("%s has the checksum %s, LICENSES.txt says %q", name, got, sums[name])
		}
		delete(sums, name)
	})
	for name := range sums {
		t.Errorf("LICENSES.txt names %s, which is not there", name)
	}
}

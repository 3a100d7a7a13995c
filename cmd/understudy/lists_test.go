package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// respondWith returns the URL of a server that answers every request in the same way.
func respondWith(t *testing.T, respond func(w http.ResponseWriter, r *http.Request)) string {
	s := httptest.NewServer(http.HandlerFunc(respond))
	t.Cleanup(s.Close)
	return s.URL
}

// heapWatcher counts a command's output, and records the largest live heap at some of the writes.
type heapWatcher struct{ writes, bytes, heapMax int }

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func (w *heapWatcher) Write(b []byte) (int, error) {
	if w.writes%50 == 0 {
		w.heapMax = max(w.heapMax, liveHeap())
	}
	w.writes++
	w.bytes += len(b)
	return len(b), nil
}

func TestAListingKeepsOnlyAPageOrTheTablesText(t *testing.T) {
	const queues = 20_000
	url := respondWith(t, func(w http.ResponseWriter, _ *http.Request) {
		separator := "["
		for i := range queues {
			fmt.Fprintf(w, `%s{"vhost":"/","name":"queue-%06d","other":"%500s"}`, separator, i, "")
			separator = ","
		}
		fmt.Fprint(w, "]")
	})
	for format, bytesMax := range map[string]int{"--json=true": 100, "--json=false": 400} { // for each queue
		cmd, out := root(), &heapWatcher{}
		cmd.SetOut(out)
		cmd.SetArgs([]string{"queues", "list", format, "--admin-url", url})
		before := liveHeap()
		succeeds(t, cmd.Execute())
		if kept := (out.heapMax - before) / queues; kept > bytesMax || out.bytes < queues*len("queue-000000") {
			t.Errorf("%s: it keeps %d bytes for each queue, and prints %d in all; want at most %d", format, kept, out.bytes, bytesMax)
		}
	}
}

type brokenOutput struct{}

func (brokenOutput) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

// The response never ends, so only a command that prints while it reads notices that its output is closed.
func TestEveryListCommandPrintsWhileItReads(t *testing.T) {
	bounded := []string{"backup", "context", "delayed", "nodes", "retained", "settings"} // they read no listing, or a short one
	url := respondWith(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "[", strings.Repeat("{},", pageBytes))
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	for _, listing := range allCommands(root()) {
		if listing.Name() != "list" || slices.Contains(bounded, listing.Parent().Name()) {
			continue
		}
		args := slices.Concat(strings.Fields(listing.CommandPath())[1:], strings.Fields(listing.Use)[1:])
		cmd := root()
		cmd.SetOut(brokenOutput{})
		cmd.SetArgs(append(args, "--json", "--admin-url", url))
		if err := cmd.Execute(); err == nil || err.Error() != io.ErrClosedPipe.Error() {
			t.Errorf("%v: got %v, want the output's error", args, err)
		}
	}
}

func TestAnIncompleteListingIsAnError(t *testing.T) {
	const item = `{"name":"a"}`
	for body, want := range map[string]string{
		"[]": "[]", "null": "[]", "[" + item + "," + item + "]": "[" + item + "," + item + "]",
		"": "unexpected", "{}": "unexpected", "<html>": "unexpected", "[" + item: "unexpected", "[" + item + ",]": "unexpected",
		"[" + item + item + "]": "unexpected", "[][]": "unexpected",
		"[" + item + "]abort": "no response", "[" + item + ",abort": "no response",
	} {
		url := respondWith(t, func(w http.ResponseWriter, _ *http.Request) {
			text, abort := strings.CutSuffix(body, "abort")
			fmt.Fprint(w, text)
			if _ = http.NewResponseController(w).Flush(); abort {
				panic(http.ErrAbortHandler)
			}
		})
		if out, err := execute("users list --json --admin-url " + url); !strings.HasPrefix(out, want) || (err == nil) != (want[0] == '[') {
			t.Errorf("%s: got %s, want %s", body, out, want)
		}
	}
}

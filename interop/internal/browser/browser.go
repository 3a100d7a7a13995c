package browser

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// Evaluate serves files by their URL paths, opens "/", and returns the text to which a JavaScript
// promise resolves.
func Evaluate(t *testing.T, files map[string]string, promise string) (string, error) {
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if file, ok := files[r.URL.Path]; ok {
			http.ServeFile(w, r, file)
		} else {
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(site.Close)
	tab := openTab(t)
	if _, err := chromedp.Run(tab, chromedp.Navigate(site.URL)); err != nil {
		return "", err
	}
	return chromedp.Run(tab, chromedp.Evaluate[string](promise, chromedp.EvalAwaitPromise))
}

// Sandbox returns the option that turns Chromium's sandbox off where it cannot start: as root, and
// on hosts and in containers that give a user no namespaces.
func Sandbox() chromedp.ExecAllocatorOption {
	possible := os.Geteuid() != 0 && exec.Command("unshare", "--map-root-user", "--pid", "--net", "true").Run() == nil
	return chromedp.Flag("no-sandbox", !possible)
}

func openTab(t *testing.T) context.Context {
	const timeout = 3 * time.Minute
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath("chromium"), chromedp.WSURLReadTimeout(timeout),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.*"),
		Sandbox())
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	t.Cleanup(cancel)
	ctx, stop := chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(stop)
	ctx, closeTab := chromedp.NewContext(ctx)
	t.Cleanup(closeTab)
	return ctx
}

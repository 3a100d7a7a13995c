package browser

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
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

func openTab(t *testing.T) context.Context {
	const timeout = 3 * time.Minute
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath("chromium"), chromedp.WSURLReadTimeout(timeout),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.*"),
		chromedp.Flag("no-sandbox", os.Geteuid() == 0)) // Chromium's sandbox does not start as root
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	t.Cleanup(cancel)
	ctx, stop := chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(stop)
	ctx, closeTab := chromedp.NewContext(ctx)
	t.Cleanup(closeTab)
	return ctx
}

package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/localpair"
)

// Serve runs a pair until ctx ends. Its sidecar listens at listen, and it takes actions at control.
func Serve(ctx context.Context, out io.Writer, listen, control string) error {
	port, err := net.Listen("tcp", control)
	if err != nil {
		return fmt.Errorf("%w: stop the other pair, or choose other addresses with --control and --listen", err)
	}
	defer port.Close()
	return inDirectory(ctx, out, func(d *demo) error {
		p, err := d.startPair(ctx, listen, slog.NewTextHandler(os.Stderr, nil))
		if err != nil {
			return err
		}
		defer p.Close()
		web := &http.Server{Handler: actionRoutes(ctx, p), ReadHeaderTimeout: time.Minute}
		defer web.Close()
		go func() { _ = web.Serve(port) }()
		d.say("ready: %s\nweb UI: http://%s (guest/guest)\n", p.URL(), p.AdminAddress())
		d.say("Run \"understudy demo ACTION\" in another terminal, or send POST http://%s/ACTION.\n%s", port.Addr(), ActionHelp())
		d.say("Ctrl-C stops the pair, and deletes its data.")
		<-ctx.Done()
		return nil
	})
}

// ActionHelp returns a line for each action.
func ActionHelp() string {
	var text strings.Builder
	for _, a := range localpair.Actions {
		fmt.Fprintf(&text, "  %-12s %s\n", a.Name, a.Help)
	}
	return text.String()
}

func actionRoutes(ctx context.Context, p *localpair.Pair) http.Handler {
	mux := http.NewServeMux()
	for _, a := range localpair.Actions {
		mux.HandleFunc("POST /"+a.Name, func(w http.ResponseWriter, _ *http.Request) {
			result, err := p.Do(ctx, a) // an action continues if its caller gives up
			if err != nil {
				http.Error(w, err.Error(), http.StatusConflict)
				return
			}
			fmt.Fprintln(w, result)
		})
	}
	return http.NewCrossOriginProtection().Handler(mux)
}

// Request asks the pair at the address control for an action, and prints the result.
func Request(ctx context.Context, out io.Writer, control string, a localpair.Action) error {
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+control+"/"+a.Name, nil)
	if err != nil {
		return err
	}
	stop := showProgress("waiting for " + a.Name)
	answer, err := (&http.Client{Timeout: 5 * time.Minute}).Do(q)
	stop()
	if err != nil {
		return fmt.Errorf("no pair answers; run \"understudy demo start\", or check --control: %w", err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(io.LimitReader(answer.Body, 4<<10))
	if err != nil {
		return err
	}
	text := safetext.Escape(strings.TrimSpace(string(body)))
	switch answer.StatusCode {
	case http.StatusOK:
		_, err = fmt.Fprintln(out, text)
		return err
	case http.StatusConflict:
		return errors.New(text)
	}
	return fmt.Errorf("%s answers %s, so it is not a pair: check --control", control, answer.Status)
}

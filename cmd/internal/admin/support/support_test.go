package support

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestAPartThatHangsFailsOrIsTooLargeCostsNoOther(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		s := &Service{o: Options{Logger: slog.New(slog.DiscardHandler)}}
		sized := func(n int) reader { return func(context.Context) ([]byte, error) { return make([]byte, n), nil } }
		parts := []part{
			{name: "hangs", read: func(context.Context) ([]byte, error) {
				<-t.Context().Done()
				return nil, nil
			}},
			{name: "panics", read: func(context.Context) ([]byte, error) { panic("a bug") }},
			{name: "large", read: sized(fileBytesMax + 1)},
		}
		for i := range reportBytesMax/fileBytesMax + 1 {
			parts = append(parts, part{name: fmt.Sprint(i), read: sized(fileBytesMax)})
		}
		for _, hanging := range []string{"in time", "earlier bundle"} {
			ctx, cancel := context.WithTimeout(t.Context(), partTimeout)
			files := s.collect(ctx, parts)
			cancel()
			for i, want := range []string{hanging, "a bug", "limit", "", "", "", "", "limit"} {
				if f := files[i]; !strings.Contains(f.Missing, want) || (want == "") != (f.Data != nil) {
					t.Errorf("%s: %d bytes and %q, want %q", f.Name, len(f.Data), f.Missing, want)
				}
			}
		}
	})
}

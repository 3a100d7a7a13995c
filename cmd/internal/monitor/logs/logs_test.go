package logs

import (
	"errors"
	"log/slog"
	"maps"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/listener"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/internal/replay"
)

func newLog(level slog.Level) (*Log, *slog.Logger) {
	l := New(level)
	return l, l.Logger(slog.New(slog.DiscardHandler))
}

func TestALevelAppliesToItsComponentUntilItEnds(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		l, logger := newLog(slog.LevelInfo)
		if err := l.Set(api.LogLevelChange{Components: []string{"amqp"}, Level: "debug", Seconds: 60}); err != nil {
			t.Fatal(err)
		}
		for _, when := range []string{"during", "after"} {
			logger.Debug("another component")
			_ = logger.Handler().Handle(t.Context(),
				slog.NewRecord(time.Now(), slog.LevelDebug, when, reflect.ValueOf(listener.New).Pointer()+1))
			time.Sleep(time.Minute)
		}
		if lines := l.Tail(9); len(lines) != 1 || !strings.HasSuffix(lines[0], `[amqp] "during"`) {
			t.Errorf("the log has %q", lines)
		}
		if logger.Enabled(t.Context(), slog.LevelDebug) || len(l.Levels()) != 1 {
			t.Errorf("the level has not ended: %v", l.Levels())
		}
	})
}

func TestTheDirectoriesOfComponentsExist(t *testing.T) {
	for _, dir := range slices.Concat(slices.Collect(maps.Values(packages))...) {
		if _, err := os.Stat("../../../../" + dir); err != nil {
			t.Error(err)
		}
	}
}

func TestKeptLinesAreBoundedAndDebugLinesDisplaceNoOthers(t *testing.T) {
	l, logger := newLog(slog.LevelDebug)
	logger.Warn("important")
	for i := range 1000 {
		logger.Debug("flood", "error", strings.Repeat("x", i*30))
	}
	lines := l.Tail(math.MaxInt)
	if size := len(strings.Join(lines, "")); size > keptBytesMax || !strings.Contains(lines[0], "important") {
		t.Errorf("%d bytes are kept, beginning with %.80s", size, lines[0])
	}
}

func TestANewAttributeIsHidden(t *testing.T) {
	l, logger := newLog(slog.LevelInfo)
	for _, value := range []any{
		"MARK", []byte("MARK"), errors.New("MARK"), struct{ A string }{"MARK"}, slog.GroupValue(slog.Any("node", "MARK")),
	} {
		logger.With("early", value).Info("line", "late", value, "count", 3)
	}
	if text := string(l.Shareable(safetext.NewScrubber(nil))); strings.Count(text, " early=*** late=*** count=3\n") != 5 {
		t.Error(text)
	}
}

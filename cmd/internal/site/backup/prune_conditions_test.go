package backup

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/link/wire"
)

// unreadablePlace is a storage whose files cannot be read, and perhaps not removed.
type unreadablePlace struct {
	Place
	removal error
	opened  int
}

func (*unreadablePlace) List(context.Context) ([]File, error)      { return nil, nil }
func (p *unreadablePlace) Remove(context.Context, ...string) error { return p.removal }

func (p *unreadablePlace) Open(context.Context, string) (io.ReadCloser, error) {
	p.opened++
	return nil, errors.New("access denied")
}

// describedBackups parses words such as "a5", a backup of cluster a at hour 5, with traits after colons.
// Cluster b is the promoted standby of a, and c that of b. Cluster z is unrelated.
func describedBackups(words string, p *unreadablePlace) (list []*Backup, current *Backup) {
	for word := range strings.FieldsSeq(words) {
		traits := strings.Split(word, ":")
		hour, _ := strconv.Atoi(traits[0][1:])
		at := time.Unix(int64(hour)*3600, 0)
		b := &Backup{ID: traits[0], Cluster: word[:1], From: at, Until: at, State: Whole, in: p, verified: true}
		b.seeds = []File{{Written: at}}
		b.manifest.Former = map[string]string{"b": "a", "c": "b"}[b.Cluster]
		b.manifest.Seed.Generation.Number = map[string]uint64{"b": 1, "c": 2}[b.Cluster]
		b.manifest.Seed.Files = make([]wire.SeedFile, 1)
		for _, trait := range traits[1:] {
			switch trait {
			case "current":
				current = b
			case "unreadable":
				b.verified = false
			case "stuck":
				b.in = &unreadablePlace{removal: errors.New("access denied")}
			case "continuous":
				b.Until = at.Add(5 * time.Hour)
			case "noted": // a verification has found damage
				defer func() { b.State = Damaged }()
			case "follows":
				b.manifest.Continuous = true
			case "extended": // by a release that does not record the kind
				b.completed = at
				b.pieces = []pieceFile{{File: File{Written: at.Add(time.Second)}}}
			case "nameless":
				b.Cluster = ""
			default:
				b.State = map[string]State{"short": Short, "damaged": Damaged, "unfinished": Unfinished}[trait]
			}
		}
		b.listed.state = b.State
		list = append(list, b)
	}
	return list, cmp.Or(current, list[len(list)-1])
}

func TestPruneRemovesOnlyBackupsThatIntactOnesReplace(t *testing.T) {
	for _, c := range []struct {
		list    string
		keep    int
		removed string
	}{
		{"a1 a2 a3", 0, ""},
		{"a1 a2 a3", 1, "a2 a1"},
		{"a1 a2 a3", 2, "a1"},
		{"a1:follows a2 a3 a4", 2, "a2"},
		{"a1:extended a2 a3", 1, "a2"},
		{"a1:follows:noted a2", 1, "a1"},
		{"a1:follows a2 a3 a4:follows a5", 3, "a2"},
		{"a1:follows a2 a300", 1, "a2 a1"},
		{"a1:follows a2:follows a3 a4 a5:follows", 2, "a1"},
		{"a1 a2 a3:follows", 2, "a1"},
		{"a1 a2 a3:unreadable", 1, "a1"},
		{"a1 a2:unreadable a3", 2, ""},
		{"a1 a2 a3:short", 1, "a1"},
		{"a1:damaged a2:short a3", 1, "a2"},
		{"a1 a2:stuck a3", 1, "a1"},
		{"a1 a2:current a3", 1, "a1"},
		{"a1:continuous a2", 1, "a1"},
		{"z1 z2 a3", 1, ""},
		{"a1:unfinished a2:unfinished a26", 1, "a1"},
		{"a1 a100", 2, ""},

		// A former primary keeps its newest and its furthest backup for eight days.
		{"a1 a2 b3", 1, "a1"},
		{"a1 a2:unreadable b3", 1, ""},
		{"a1:continuous a2 a3 b9", 1, "a2"},
		{"a1 b192", 1, ""},
		{"a1 b193", 1, "a1"},
		{"a1 b2 c300", 1, "b2 a1"},
		{"b1:damaged a2 a3 b4", 1, "a2"},

		// Clusters that run at the same time have their own retention.
		{"b1 a2 a3 b4", 1, "b1"},
		{"a1 b2 a25", 1, ""},
		{"a1 b2 a26", 1, "a1"},
	} {
		list, current := describedBackups(c.list, &unreadablePlace{})
		if got := strings.Join(Prune(t.Context(), list, current, c.keep, 0, slog.New(slog.DiscardHandler)), " "); got != c.removed {
			t.Errorf("keeping %d of %q removes %q, want %q", c.keep, c.list, got, c.removed)
		}
	}
}

func TestPruneReadsBackupsOnlyBeforeARemovalAndWarnsOfEachUnreadableOne(t *testing.T) {
	for words, want := range map[string]int{"a1:unreadable a2:short": 0, "a1 a2 a3:unreadable": 1} {
		var p unreadablePlace
		var lines strings.Builder
		list, _ := describedBackups(words, &p)
		Prune(t.Context(), list, list[len(list)-1], 1, 0, slog.New(slog.NewTextHandler(&lines, nil)))
		if p.opened != want || strings.Count(lines.String(), "WARN") != want {
			t.Errorf("%s: %d files were opened, and the log is %q", words, p.opened, lines.String())
		}
	}
}

func TestABackupThatIsTooDamagedToNameItsClusterIsRelatedToAll(t *testing.T) {
	list, _ := describedBackups("a1 z2:nameless:damaged z3:nameless:unfinished z4:damaged", nil)
	if got := Related(list, "a"); !slices.Equal(got, list[:2]) {
		t.Errorf("%d backups are related, want the first two", len(got))
	}
	if list, _ = describedBackups("z1 b2", nil); len(Related(list, "z")) != 1 {
		t.Error("another cluster's successor is related")
	}
}

func TestFailoversDoNotShortenTheTimeThatBackupsCover(t *testing.T) {
	list, current := describedBackups("a1 a20:continuous a30:noted a40 a41 b42 b43 c44", &unreadablePlace{})
	removed := Prune(t.Context(), list, current, 2, 21*time.Hour, slog.New(slog.DiscardHandler))
	if got := strings.Join(removed, " "); got != "a30 a1" {
		t.Errorf("%q are removed", got)
	}
}

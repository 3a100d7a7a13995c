package backup

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// refused holds a text. A storage refuses to read the names that contain it, unless it is empty.
type refused struct{ text atomic.Value }

func (r *refused) covers(name string) bool {
	text, _ := r.text.Load().(string)
	return text != "" && strings.Contains(name, text)
}

// refusingFS is a file system in which some files belong to another user.
type refusingFS struct {
	vfs.FS
	*refused
}

func (f refusingFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	if f.covers(name) {
		return nil, os.ErrPermission
	}
	return f.FS.Open(name, options...)
}

func (f refusingFS) List(name string) ([]string, error) {
	if f.covers(name) {
		return nil, os.ErrPermission
	}
	return f.FS.List(name)
}

// inEveryKindOfPlace runs a test with an empty directory, and with an empty S3 bucket.
func inEveryKindOfPlace(t *testing.T, test func(*testing.T, Place, *refused)) {
	kinds := map[string]func(*testing.T, *refused) Place{
		"directory": func(t *testing.T, r *refused) Place { return folder{refusingFS{nodetest.Host().FS, r}, t.TempDir()} },
		"S3": func(t *testing.T, r *refused) Place {
			store(t, func(w http.ResponseWriter, request *http.Request) bool {
				if request.Method != http.MethodGet || !r.covers(request.URL.Path) {
					return false
				}
				http.Error(w, `<Error><Code>InvalidObjectState</Code><Message>archived</Message></Error>`, http.StatusForbidden)
				return true
			})
			return open(t, "s3://kept/here")
		},
	}
	for name, create := range kinds {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T) {
				r := new(refused)
				test(t, create(t, r), r)
			})
		})
	}
}

func TestEveryKindOfPlaceKeepsTheContract(t *testing.T) {
	inEveryKindOfPlace(t, func(t *testing.T, p Place, _ *refused) {
		ctx, inBackup := t.Context(), newID(time.Now())+"/file"
		wantListed := func(want ...string) {
			t.Helper()
			files, err := p.List(ctx)
			var names []string
			for _, f := range files {
				names = append(names, f.Name)
				if f.Bytes != int64(len(f.Name)) || f.Written.IsZero() {
					t.Errorf("the listing has %+v", f)
				}
			}
			slices.Sort(names)
			if err != nil || !slices.Equal(names, want) {
				t.Errorf("the listing is %q, want %q (error: %v)", names, want, err)
			}
		}
		for _, name := range []string{"mark", inBackup, inBackup, "foreign/file"} {
			if err := p.Put(ctx, name, strings.NewReader(name), int64(len(name))); err != nil {
				t.Fatal(err)
			}
			in, err := p.Open(ctx, name)
			if err != nil {
				t.Fatal(err)
			}
			if text, err := io.ReadAll(in); errors.Join(err, in.Close()) != nil || string(text) != name {
				t.Errorf("%s holds %q (error: %v)", name, text, err)
			}
		}
		for _, size := range []int64{3, 5} {
			if p.Put(ctx, "torn", strings.NewReader("four"), size) == nil {
				t.Errorf("4 bytes were stored as %d", size)
			}
		}
		wantListed(inBackup, "mark")
		if err := p.Remove(ctx, "mark", "missing", inBackup); err != nil {
			t.Error(err)
		}
		wantListed()
		if _, err := p.Open(ctx, "mark"); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("a removed file gives the error %v", err)
		}
	})
}

func TestAnUnreadableBackupHindersNoOther(t *testing.T) {
	inEveryKindOfPlace(t, func(t *testing.T, p Place, r *refused) {
		c, o := source(t)
		start(t, c)
		o.To = p
		older := take(t, o).ID
		time.Sleep(2 * time.Second)
		newer := take(t, o).ID
		for _, x := range []struct{ refused, named, want string }{
			{older, "", newer},
			{older + "/" + manifestName, "", newer},
			{older, older, CannotRead},
			{newer, "", "give it up with --backup " + older},
			{newer, older, older},
		} {
			r.text.Store(x.refused)
			all := list(t, p)
			for _, b := range all {
				if (b.State == Unreadable) != strings.HasPrefix(x.refused, b.ID) {
					t.Errorf("%+v: backup %s is %s", x, b.ID, b.State)
				}
			}
			if b, err := choose(all, x.named, time.Time{}); (err == nil && b.ID != x.want) || (err != nil && x.want == newer) ||
				(err != nil && (x.want == older || !strings.Contains(err.Error(), x.want))) {
				t.Errorf("%+v: the choice is %v (error: %v)", x, b, err)
			}
		}
		o.Keep = 1
		take(t, o)
		r.text.Store("")
		if all := list(t, p); len(all) != 3 {
			t.Errorf("%d backups are left, although a recent one could have been a later primary's", len(all))
		}
	})
}

func TestAnArchivedSnapshotMakesABackupUnreadableUntilItIsRetrieved(t *testing.T) {
	inEveryKindOfPlace(t, func(t *testing.T, p Place, r *refused) {
		c, o := source(t)
		start(t, c)
		o.To = p
		take(t, o)
		for text, want := range map[string]State{"/snapshot-": Unreadable, "": Whole} {
			r.text.Store(text)
			if b := list(t, archivedSnapshots{p})[0]; b.State != want {
				t.Errorf("the backup is %s, want %s", b.State, want)
			}
		}
	})
}

type archivedSnapshots struct{ Place }

func (p archivedSnapshots) List(ctx context.Context) ([]File, error) {
	files, err := p.Place.List(ctx)
	for i := range files {
		files[i].archived = strings.Contains(files[i].Name, "/snapshot-")
	}
	return files, err
}

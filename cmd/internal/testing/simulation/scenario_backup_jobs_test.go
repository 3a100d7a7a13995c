package simulation

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
)

// followInto runs a continuous backup of all sites until stop is called.
func followInto(w *World, dir string) (stop func()) {
	o := outsideBackup(w, dir)
	o.Follow = true
	for _, s := range w.Sites[1:] {
		o.Sources = append(o.Sources, s.LinkAddresses()...)
	}
	o.Pace = backup.DefaultPace
	o.Pace.Again = time.Second
	ctx, cancel := context.WithCancel(context.Background())
	w.Cleanup(cancel)
	w.running.Go(func() {
		_, err := backup.Run(ctx, o)
		w.Eventf("the backup to %s ends (error: %v)", dir, err)
	})
	time.Sleep(10 * time.Second) // a node serves few snapshots at a time
	return cancel
}

func (n *Node) hasNoBackupProblem() error {
	for _, p := range mustGet[[]api.Problem](n, "/api/problems") {
		if strings.HasPrefix(p.ID, "backup-") {
			return errors.New(p.What)
		}
	}
	return nil
}

func TestAStoppedBackupIsNoticedWhileAnotherRuns(t *testing.T) {
	Run(t, 1, func(w *World) {
		sites := w.AddNamedSites(1, 1)
		w.StartSites()
		a, b := sites[0].contact(), sites[1].contact()
		followInto(w, "/kept")
		stop := followInto(w, "/stopped")
		_, err := backup.Run(context.Background(), outsideBackup(w, "/once"))
		w.Must("take a single backup", err)
		time.Sleep(30 * time.Second)
		w.Must("running backups are no problem", a.hasNoBackupProblem())
		stop()
		time.Sleep(10 * time.Second)
		a.storeWork(1) // the other backup is now the newer one
		time.Sleep(30 * time.Second)
		w.Must("the stop is a problem", a.shows("/api/problems", true, api.ProblemBackupStale))

		b.mustSubmit(http.MethodPost, switchoverPath, "{}") // the new primary retains no log for that backup
		time.Sleep(11 * time.Minute)
		problems := mustGet[[]api.Problem](b, "/api/problems")
		ended := slices.DeleteFunc(problems, func(p api.Problem) bool { return p.ID != api.ProblemBackupEnded })
		if len(ended) != 1 || !strings.Contains(ended[0].What, "/stopped") {
			w.Errorf("the ended backups are %+v", ended)
			return
		}
		b.mustSubmit(http.MethodDelete, "/api/link/readers/"+ended[0].About, "")
		w.Await("the backup is forgotten", b.hasNoBackupProblem)
	})
}

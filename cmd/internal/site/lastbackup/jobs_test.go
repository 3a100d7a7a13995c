package lastbackup

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/site/sitemap"
	"github.com/understudy-mq/understudy/link/wire"
)

func TestARegularJobOutlastsSingleBackupsButNotARestore(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		c.Start()
		n := c.Nodes[0]
		groupstest.Must(t, sitemap.RenewDeployment(t.Context(), n.Set))
		jobs := NewJobs(n.Set)
		n.Tasks.Start(jobs.Task())
		for i := range jobsKept + 8 {
			b := wire.Beat{Reader: wire.BackupName(fmt.Sprint(100 + i)), Restorable: time.Now().UnixMilli()}
			b.Destination = fmt.Sprint("/", i)
			if i < 2 {
				b.Destination = "/nightly"
			}
			jobs.Note(&b)
			time.Sleep(jobInterval)
			if i < 2 || i%8 == 7 {
				time.Sleep(jobPrecision + 10*jobInterval)
			}
		}
		nightly := func(j health.BackupJob) bool { return j.Destination == "/nightly" && j.Repeated }
		if list := jobs.List(); len(list) != jobsKept || !slices.ContainsFunc(list, nightly) {
			t.Errorf("the jobs are %+v", list)
		}
		groupstest.Must(t, sitemap.RenewDeployment(t.Context(), n.Set))
		if list := jobs.List(); len(list) > 0 {
			t.Errorf("a restored cluster has the jobs %+v", list)
		}
	})
}

func TestOnePathOnTwoHostsIsOneJobOnlyIfTheyShareItsBackups(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		c.Start()
		n := c.Nodes[0]
		groupstest.Must(t, sitemap.RenewDeployment(t.Context(), n.Set))
		jobs := NewJobs(n.Set)
		n.Tasks.Start(jobs.Task())
		for i, step := range []struct{ host, earlier, want string }{
			{"", "", "[:false]"}, // an older program names no host
			{"a", "", "[a:true]"},
			{"b", "", "[a:true b:false]"},
			{"b", "", "[a:true b:true]"},
			{"c", "1", "[b:true c:true]"},
		} {
			jobs.Note(&wire.Beat{
				Reader: wire.BackupName(fmt.Sprint(i)), Restorable: time.Now().UnixMilli(),
				Destination: "/nightly", Host: step.host, Earlier: []string{wire.BackupName(step.earlier)},
			})
			time.Sleep(jobPrecision + 10*jobInterval)
			var got []string
			for _, j := range jobs.List() {
				got = append(got, fmt.Sprint(j.Host, ":", j.Repeated))
			}
			if fmt.Sprint(got) != step.want {
				t.Errorf("after report %d the jobs are %v, want %s", i, got, step.want)
			}
		}
	})
}

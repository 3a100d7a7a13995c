package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/autobackup"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
)

// description is a deployment whose settings declare its protection, with the messages that it has confirmed.
type description struct {
	*World
	random *rand.Rand
	store  *backupStore

	mu        sync.Mutex
	confirmed []string
	since     map[string]time.Time // by cluster: its first confirm
	sent      int
}

// describe adds two sites that differ only in their names. It starts no node.
func describe(w *World, nodes int, automatic bool) *description {
	return describeSites(w, nodes, automatic, "a", "b")
}

func describeSites(w *World, nodes int, automatic bool, names ...string) *description {
	d := &description{World: w, random: w.Random("description"), store: addBackupStore(w), since: map[string]time.Time{}}
	var listed []string
	for _, name := range names {
		for _, address := range w.addSiteOfGroups(name, nodes, 1).LinkAddresses() {
			listed = append(listed, name+"="+address)
		}
	}
	if automatic {
		w.AddWitness()
	}
	secret, keys := d.realFile("secret", strings.Repeat("a secret ", 4)), d.realFile("keys", storeSecret+":"+storeSecret)
	d.change(func(c *config.Config) {
		c.Sites = strings.Join(listed, ",")
		c.SitesSecretFile = secret
		c.Failover = map[bool]string{true: config.FailoverAutomatic, false: config.FailoverManual}[automatic]
		if !automatic || w.Random("mode").IntN(3) == 0 {
			c.ReplicationMode = "sync"
		}
		c.BackupTo = d.store.plan.To
		c.BackupS3Endpoint = d.store.plan.S3.Endpoint
		c.BackupS3Region = d.store.plan.S3.Region
		c.BackupS3CredentialsFile = keys
	})
	for _, n := range w.Nodes() {
		n.Config.SiteName = n.Site.Name
	}
	return d
}

func (d *description) realFile(name, content string) string {
	path := filepath.Join(d.t.TempDir(), name)
	d.Must("write "+name, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func (d *description) change(edit func(*config.Config)) {
	for _, n := range d.Nodes() {
		edit(&n.Config)
	}
}

func (d *description) automatic() bool { return d.Witness != nil }

// apply starts the nodes in any order, as automation does. Some crash soon afterwards, and start again.
func (d *description) apply(nodes []*Node) {
	for _, at := range d.random.Perm(len(nodes)) {
		nodes[at].Start()
		time.Sleep(Pick(d.random, []time.Duration{0, 0, 0, 300 * time.Millisecond, 3 * time.Second, 25 * time.Second}))
	}
	for range d.random.IntN(3) {
		time.Sleep(Between(d.random, 0, 6*time.Second))
		n := Pick(d.random, nodes)
		Pick(d.random, []func(){n.Stop, n.Kill, n.Crash})()
		n.Start()
	}
}

func (d *description) wipe(nodes ...*Node) {
	for _, n := range nodes {
		n.PowerOff()
	}
	for _, n := range nodes {
		emptiedVolume(n, nil)()
	}
}

func (d *description) other(s *Site) *Site { return d.Sites[1-slices.Index(d.Sites, s)] }

// awaitProtection waits until the deployment is as described, and returns its primary.
func (d *description) awaitProtection() (primary *Site) {
	d.AwaitReady()
	check := func() error {
		found, _, err := d.FindPrimary()
		if err != nil {
			return err
		}
		primary = found.Site
		for _, s := range d.Sites {
			var cluster api.Cluster
			if err := d.Operator.Get(s.contact(), "/api/cluster", &cluster); err != nil || len(cluster.Members) != len(s.Nodes) {
				return fmt.Errorf("site %s has the members %+v (error: %v)", s.Name, cluster.Members, err)
			}
		}
		line := fmt.Sprintf(`"automatic":%t`, d.automatic())
		n := primary.contact()
		return errors.Join(n.shows("/api/link/protection", true, line), n.shows("/api/link/protection", true, `"protected":true`),
			n.shows(backupPath, true, `"state":"running"`), d.synchronous(n))
	}
	d.Await("the deployment is as described", check)
	time.Sleep(noticeTime)
	d.Await("it stays so", func() error { return errors.Join(check(), d.inForce(), d.Operator.Ready(d.Nodes()...)) })
	return primary
}

func (d *description) synchronous(n *Node) error {
	return n.shows("/api/link/modes", true, `"in_force":"sync"`)
}

func (d *description) inForce() error {
	for _, s := range d.Sites {
		if _, body, err := s.contact().getText("/api/problems"); err != nil || strings.Contains(body, api.ProblemSettingsNotInForce) {
			return fmt.Errorf("site %s: %s, %v", s.Name, body, err)
		}
	}
	return nil
}

// publish sends messages to any node that takes them, until stop is called.
func (d *description) publish() (stop func()) {
	var stops []func()
	for _, s := range d.Sites {
		turn := 0
		stops = append(stops, repeatInBackground(700*time.Millisecond, func() {
			turn++
			d.sendOne(s.Nodes[turn%len(s.Nodes)])
		}))
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

func (d *description) sendOne(n *Node) {
	socket, err := d.dialAsClient(d.t.Context(), "tcp", n.Name+amqpPort)
	if err != nil {
		return
	}
	defer socket.Close()
	defer time.AfterFunc(5*time.Second, func() { _ = socket.Close() }).Stop()
	conn, err := amqp.Open(socket,
		amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: password}}, Vhost: "/"})
	if err != nil {
		return
	}
	defer hangUp(conn)
	ch, err := conn.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return
	}
	if _, err := ch.QueueDeclare("work", true, false, false, false, nil); err != nil {
		return
	}
	d.mu.Lock()
	d.sent++
	body, sent := strconv.Itoa(d.sent), time.Now()
	d.mu.Unlock()
	if pending, err := ch.PublishWithDeferredConfirm("", "work", false, false, amqp.Publishing{Body: []byte(body)}); err == nil &&
		pending.Wait() {
		d.noteConfirm(fmt.Sprint(conn.Properties["cluster_name"]), body, sent)
	}
}

func (d *description) noteConfirm(cluster, body string, sent time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.confirmed = append(d.confirmed, body)
	if d.since[cluster].IsZero() {
		d.since[cluster] = time.Now()
	}
	for later, since := range d.since {
		if since.After(d.since[cluster]) && sent.After(since) {
			d.Errorf("cluster %s has confirmed message %s, although its successor %s serves", cluster, body, later)
		}
	}
}

// wantAll checks that a site has every confirmed message.
func (d *description) wantAll(s *Site) {
	d.Await("site "+s.Name+" admits clients", s.contact().admitsClient)
	c := s.contact().openClient("")
	defer hangUp(c.conn)
	q, err := c.QueueDeclarePassive("work", true, false, false, false, nil)
	d.Must("find the queue", err)
	d.Must("take all messages at once", c.Qos(0, 0, false))
	missing, deliveries := slices.Clone(d.confirmed), c.subscribe("work", false)
	for range q.Messages {
		body := string(nextFrom(d.World, "a message", deliveries).Body)
		missing = slices.DeleteFunc(missing, func(x string) bool { return x == body })
	}
	if len(missing) > 0 || len(d.confirmed) == 0 {
		d.Errorf("of %d confirmed messages, site %s lacks %v", len(d.confirmed), s.Name, missing)
	}
}

// takeOver makes the standby the primary, as the manual says.
func (d *description) takeOver(standby *Site) {
	if !d.automatic() {
		standby.contact().awaitSubmit(http.MethodPost, forcedPromotionPath, "")
	}
	d.Await("site "+standby.Name+" serves", standby.contact().admitsClient)
}

// giveUpStandby confirms the loss of a standby that starts empty, as the manual says. Only a witness can do without that.
func (d *description) giveUpStandby(primary *Site) {
	if !d.automatic() {
		founder := d.other(primary).Nodes[0]
		d.Await("the empty site waits", func() error { return founder.shows("/health/ready", false, "may have been promoted") })
		_, reason, err := founder.getText("/health/ready")
		d.Must("read the remedy", err)
		name := regexp.MustCompile(`standby forget --force ([\w-]+)`).FindStringSubmatch(reason)[1]
		primary.contact().awaitSubmit(http.MethodDelete, "/api/link/readers/"+name+"?force=true", "")
	}
}

func (d *description) rejoin(primary *Site) {
	if !d.automatic() {
		primary.contact().awaitSubmit(http.MethodPost, "/api/link/rejoin", "")
	}
}

// setbacks strike a deployment that is as described. Each ends with the original description applied again.
var setbacks = []func(d *description, primary, standby *Site){
	func(d *description, _, _ *Site) { // a node gets a new volume
		n := Pick(d.random, d.Nodes())
		if len(n.Site.Nodes) == 1 {
			n.Stop()
		} else {
			d.wipe(n)
		}
		d.apply([]*Node{n})
	},
	func(d *description, primary, standby *Site) { // the primary is installed anew, at once or after the failover
		d.wipe(primary.Nodes...)
		steps := []func(){func() { d.apply(primary.Nodes) }, func() { d.takeOver(standby) }}
		for _, at := range d.random.Perm(2) {
			steps[at]()
		}
	},
	func(d *description, primary, standby *Site) { // the standby is installed anew, possibly while the witness is down
		d.wipe(standby.Nodes...)
		heal := func() {}
		if d.automatic() && d.random.IntN(2) == 0 {
			heal = StopWitness(d.World, nil)
		}
		d.apply(standby.Nodes)
		time.Sleep(Pick(d.random, []time.Duration{0, 45 * time.Second}))
		heal()
		d.giveUpStandby(primary)
	},
	func(d *description, primary, standby *Site) { // one site is installed anew while the other is down or cut off
		lost := Pick(d.random, d.Sites)
		d.wipe(lost.Nodes...)
		heal := partition(d.World, Names(primary.Nodes), Names(standby.Nodes))
		if d.random.IntN(2) == 0 {
			heal()
			d.other(lost).killNodes()
			heal = d.other(lost).Start
		}
		d.apply(lost.Nodes)
		time.Sleep(30 * time.Second)
		heal()
		if lost == primary {
			d.AwaitReadyOf(standby)
			d.takeOver(standby)
		} else {
			d.giveUpStandby(primary)
		}
	},
	func(d *description, primary, standby *Site) { // the primary returns with its data
		primary.killNodes()
		d.takeOver(standby)
		d.apply(primary.Nodes)
		d.rejoin(standby)
	},
	func(d *description, _, standby *Site) {
		d.Await("a switchover", func() error { return switchoverCommand(standby.contact()) })
		d.rejoin(standby)
	},
	func(d *description, _, _ *Site) { // a rolling restart
		for _, n := range d.Nodes() {
			n.Stop()
			n.Start()
			d.AwaitReady()
		}
	},
}

// AwaitReadyOf waits until a site's nodes are ready.
func (w *World) AwaitReadyOf(s *Site) {
	w.Await("site "+s.Name+" is ready", func() error { return w.Operator.Ready(s.Nodes...) })
}

func TestApplyingTheSameDescriptionAgainIsAlwaysSafe(t *testing.T) {
	Run(t, 3, func(w *World) {
		shape := w.Random("shape")
		d := describe(w, Pick(shape, []int{1, 3, 3}), shape.IntN(2) == 0)
		stop := sync.OnceFunc(d.publish())
		w.Cleanup(stop)
		d.apply(w.Nodes())
		for range 2 {
			primary, at := d.awaitProtection(), d.random.IntN(len(setbacks))
			w.Eventf("setback %d", at)
			setbacks[at](d, primary, d.other(primary))
		}
		primary := d.awaitProtection()
		stop()
		d.wantAll(primary)
	})
}

// The primary still counts the lost standby as connected when the empty site asks for its invitation.
func TestAStandbyThatIsReplacedAtOnceGetsAutomaticFailoverAgain(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := startDescribed(w, 3, true)
		primary, standby := d.Sites[0], d.Sites[1]
		makeLeader(primary.Nodes[0], 0)
		d.wipe(standby.Nodes...)
		standby.Start()
		time.Sleep(3500 * time.Millisecond) // the empty site asks after 3 s, and the lost one counts as connected for 4 s
		makeLeader(primary.Nodes[1], 0)     // a new leader checks the settings at once, and releases the confirms later
		d.wantAll(d.awaitProtection())
	})
}

// startDescribed starts a described deployment, and waits until its backup has some confirmed messages.
func startDescribed(w *World, nodes int, automatic bool) *description {
	d := describe(w, nodes, automatic)
	d.apply(w.Nodes())
	d.storeBackedUp(d.awaitProtection())
	return d
}

func (d *description) storeBackedUp(primary *Site) {
	for range 3 {
		d.sendOne(primary.contact())
	}
	stored := time.Now().Truncate(time.Millisecond)
	primary.contact().awaitBackup("the backup has the messages",
		func(s api.BackupStatus) bool { return !s.Until.Before(stored.Add(-time.Second)) })
	time.Sleep(15 * time.Second)
}

// awaitRefusal waits until the founder gives a reason for waiting, and checks that no node serves.
func (d *description) awaitRefusal(text string) {
	d.Await("the founder says: "+text, func() error { return d.Nodes()[0].shows("/health/ready", false, text) })
	time.Sleep(30 * time.Second)
	for _, n := range d.Nodes() {
		if n.admitsClient() == nil {
			d.Errorf("%s serves clients", n.Name)
		}
	}
}

func TestADescriptionRestoresALostDeploymentOnce(t *testing.T) {
	Run(t, 2, func(w *World) {
		shape := w.Random("shape")
		d := startDescribed(w, Pick(shape, []int{1, 3}), shape.IntN(3) > 0)
		moment, known := time.Now(), len(d.confirmed)
		time.Sleep(2 * time.Second)
		d.storeBackedUp(d.awaitProtection())
		restore := func(edit func(*config.Config)) {
			d.wipe(w.Nodes()...)
			d.change(edit)
			d.apply(w.Nodes())
		}
		restore(func(*config.Config) {})
		d.awaitRefusal("has backups")

		restore(func(c *config.Config) { c.RestoreFrom, c.RestoreAt = c.BackupTo, moment.Format(time.RFC3339) })
		d.confirmed = d.confirmed[:known]
		d.storeBackedUp(d.awaitProtection())
		setbacks[1](d, d.Sites[0], d.Sites[1]) // the founder is empty again, with the setting in place
		d.storeBackedUp(d.awaitProtection())
		d.wantAll(d.Sites[1])

		restore(func(*config.Config) {})
		d.awaitRefusal("was applied before")
		restore(func(c *config.Config) { c.RestoreAt = "" })
		d.wantAll(d.awaitProtection())

		d.change(func(c *config.Config) { c.BackupTo += "-moved" })
		for _, n := range w.Nodes() {
			n.Stop()
		}
		d.apply(w.Nodes())
		d.storeBackedUp(d.awaitProtection())
		restore(func(*config.Config) {})
		d.awaitRefusal("has newer backups")
	})
}

// replaceVolumes starts a site with empty volumes, and returns the function that starts it with the former ones again.
func (d *description) replaceVolumes(s *Site) (giveBack func()) {
	var former []*pagecache.Disk
	for _, n := range s.Nodes {
		n.PowerOff()
		former = append(former, n.disk.Cut())
	}
	d.wipe(s.Nodes...)
	return func() {
		for i, n := range s.Nodes {
			n.PowerOff()
			n.disk = former[i]
			n.reboot(0)
		}
		d.apply(s.Nodes)
	}
}

func TestAFormerPrimaryThatGetsItsOldVolumesBackIsFenced(t *testing.T) {
	Run(t, 3, func(w *World) {
		shape := w.Random("shape")
		d := startDescribed(w, Pick(shape, []int{1, 1, 3}), shape.IntN(3) == 0)
		former, present := d.Sites[0], d.Sites[1]
		giveBack := d.replaceVolumes(former)
		d.apply(former.Nodes)
		d.takeOver(present)
		d.storeBackedUp(d.awaitProtection())
		switchedBack := shape.IntN(2) == 0
		if switchedBack { // the other site is then a standby
			setbacks[5](d, present, former)
			d.awaitProtection()
		}
		giveBack()
		former.contact().awaitText("/api/link", `"fenced":true`)
		d.wipe(former.Nodes...)
		d.apply(former.Nodes)
		if switchedBack {
			d.takeOver(present)
		} else {
			d.giveUpStandby(present)
		}
		d.wantAll(d.awaitProtection())
	})
}

func TestAPromotedSiteThatStartsEmptyOnceUnblocksNoFormerPrimary(t *testing.T) {
	Run(t, 2, func(w *World) {
		d := startDescribed(w, 1, false)
		former, present := d.Sites[0], d.Sites[1]
		if w.seed%2 == 0 { // the mode stays in force, as if a command had set it
			d.change(func(c *config.Config) { c.ReplicationMode = "" })
		}
		former.killNodes()
		d.takeOver(present)
		d.sendOne(present.contact())
		giveBack := d.replaceVolumes(present)
		stop := d.publish()
		d.apply(w.Nodes())
		time.Sleep(30 * time.Second)
		giveBack()
		former.contact().awaitText("/api/link", `"fenced":true`)
		stop()
		d.wantAll(present)
	})
}

func TestOldVolumesStopNoPrimaryThatHasTakenAnotherStandby(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := startDescribed(w, 1, false)
		east, west := d.Sites[0], d.Sites[1]
		giveBackEast := d.replaceVolumes(east)
		d.apply(east.Nodes)
		d.takeOver(west)
		d.awaitProtection()
		giveBackWest := d.replaceVolumes(west)
		giveBackEast()
		d.apply(west.Nodes)
		d.giveUpStandby(east)
		d.awaitProtection()
		giveBackWest()
		east.contact().awaitText("/api/problems", "serves clients too")
	})
}

func TestOldVolumesBesideTheRestoreOfAnEarlierPrimaryAreASplitBrain(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := startDescribed(w, 1, false)
		restored, old, moment := d.Sites[0], d.Sites[1], time.Now()
		time.Sleep(2 * time.Second)
		d.storeBackedUp(restored)
		setbacks[1](d, restored, old)
		d.storeBackedUp(d.awaitProtection())
		giveBack := d.replaceVolumes(old)
		d.wipe(restored.Nodes...)
		d.change(func(c *config.Config) { c.RestoreFrom, c.RestoreAt = c.BackupTo, moment.Format(time.RFC3339) })
		d.apply(w.Nodes())
		d.awaitProtection()
		giveBack()
		for _, s := range d.Sites {
			s.contact().awaitText("/api/problems", "serves clients too")
		}
	})
}

// describeCopy adds a node on another host, with this one's settings, that restores this one's backups.
func (n *Node) describeCopy() *Node {
	copied := n.world.addSiteOfGroups("c", 1, 1).Nodes[0]
	own := copied.Config
	copied.Config = n.Config
	copied.Config.Peer, copied.Config.Cluster = own.Peer, own.Cluster
	copied.Config.Sites = "a=" + copied.Name + linkPort
	copied.Config.RestoreFrom = n.Config.BackupTo
	return copied
}

func TestARestoredCopyOnOtherHostsTakesNoWitnessRecord(t *testing.T) {
	Run(t, 2, func(w *World) {
		d := startDescribed(w, 1, true)
		original := w.Nodes()[0]
		copied := original.describeCopy()
		copied.Config.WitnessTokenFile = copied.WriteFile("witness-token", "a simulated token")
		if w.seed%2 == 0 { // as if both named a balancer
			copied.Config.AMQPAdvertise = original.Name + amqpPort
		}
		copied.Start()
		copied.awaitText("/api/link", `"generation"`)
		time.Sleep(30 * time.Second)
		w.Must("the original serves", original.admitsClient())
		if copied.admitsClient() == nil {
			w.Errorf("the copy serves too")
		}
		d.wantAll(w.Sites[0])
	})
}

func TestADeclaredCopyOnOtherHostsIsHeld(t *testing.T) {
	Run(t, 1, func(w *World) {
		startDescribed(w, 1, false)
		original := w.Nodes()[0]
		copied := original.describeCopy()
		copied.Start()
		copied.awaitText(backupPath, `"state":"paused"`)
		copied.mustSubmit(http.MethodPost, "/api/go-live", "")
		copied.awaitText(backupPath, `"state":"running"`)
	})
}

func TestADescriptionRecoversASiteFromOneNodeOnce(t *testing.T) {
	Run(t, 2, func(w *World) {
		d := startDescribed(w, 5, false)
		primary := d.Sites[0]
		incomplete := func(n *Node) bool { // only a node with a replica of every group can be the survivor
			return slices.ContainsFunc(mustGet[[]api.Group](n, "/api/groups"), func(g api.Group) bool {
				return !slices.Contains(g.Voters, n.Config.NodeID)
			})
		}
		survivor := Pick(d.random, slices.DeleteFunc(slices.Clone(primary.Nodes), incomplete))
		recoverFrom := func(cluster string) {
			d.change(func(c *config.Config) { c.RecoverFrom = fmt.Sprintf("%d@%s", survivor.Config.NodeID, cluster) })
		}
		clusterID := func() string { return mustGet[api.Cluster](survivor, "/api/cluster").ID }
		first := clusterID()
		returning := survivor.neighbour()
		returning.Stop()
		d.wipe(append(primary.without(survivor, returning), d.Sites[1].Nodes...)...)
		survivor.Stop()
		recoverFrom(first)
		d.apply(w.Nodes())
		d.storeBackedUp(d.awaitProtection())
		second := clusterID()

		recoverFrom(second) // by mistake
		setbacks[len(setbacks)-1](d, nil, nil)
		primary.killNodes()
		d.apply(primary.Nodes)
		d.wantAll(d.awaitProtection())
		if last := clusterID(); second == first || last != second {
			w.Errorf("the site has had the clusters %s, %s and %s", first, second, last)
		}
	})
}

func TestANewDeclaredModeKeepsTheChosenSites(t *testing.T) {
	Run(t, 1, func(w *World) {
		const path = "/api/global-parameters/" + api.ModeParameter
		d := startDescribed(w, 1, false)
		n := d.Sites[0].Nodes[0]
		n.mustSubmit(http.MethodPut, path, `{"value":{"link-confirm":"sync","sites":["a","b"]}}`)
		d.change(func(c *config.Config) { c.ReplicationOnLoss = "degrade(60s)" })
		n.Stop()
		n.Start()
		n.awaitText(path, "degrade(60s)")
		n.awaitText(path, `"sites"`)
	})
}

func TestADeclaredDeploymentKeepsItsS3KeysOutOfItsData(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := startDescribed(w, 1, false)
		n := d.Sites[0].Nodes[0]
		n.awaitText(backupPath, `"state":"running"`)
		stored := n.process.started.Load().Groups().Parameter(autobackup.PlanParameter)
		if !strings.Contains(stored, d.store.plan.To) || strings.Contains(stored, storeSecret) {
			w.Errorf("the stored plan is %s", stored)
		}
	})
}

func TestEnablingFailoverAgainKeepsItsTimeout(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startDescribed(w, 1, true).Sites[0].Nodes[0]
		n.awaitSubmit(http.MethodPost, "/api/link/failover/enable", `{"after_seconds":20}`)
		n.awaitSubmit(http.MethodPost, "/api/link/failover/disable", "{}")
		n.awaitSubmit(http.MethodPost, "/api/link/failover/enable", "{}")
		n.awaitText("/api/link", `"after_seconds":20`)
	})
}

func TestACommandOverridesASettingUntilThatChanges(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := startDescribed(w, 1, true)
		n := d.Sites[0].Nodes[0]
		restart := func() {
			n.mustSubmit(http.MethodPost, "/api/link/failover/disable", "{}")
			n.Stop()
			n.Start()
			w.AwaitReady()
		}
		n.mustSubmit(http.MethodDelete, backupPath, "")
		restart()
		for _, name := range []string{"failover", "backup-to"} {
			n.awaitText("/api/problems", "The setting "+name+" is not in force")
		}
		n.awaitText(backupPath, `"state":"off"`)
		d.change(func(c *config.Config) { c.FailoverAfter, c.BackupKeep = 5, 3 })
		restart()
		d.awaitProtection()
		n.awaitText(backupPath, `"keep":3`)
	})
}

func TestAFormerPrimaryIsFencedAlsoWithoutAListOfSites(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := describe(w, 1, false)
		d.change(func(c *config.Config) { c.ReplicationMode = "" })
		former, present := d.Sites[0], d.Sites[1]
		for _, n := range w.Nodes() {
			n.Unlisted = true
			n.Start()
		}
		w.AwaitReady()
		d.sendOne(former.contact())
		present.contact().awaitWorkCount(1)
		time.Sleep(time.Minute) // the primary stores the position of its standby
		giveBack := d.replaceVolumes(former)
		d.takeOver(present)
		d.apply(former.Nodes)
		w.AwaitReady()
		if sites := mustGet[api.Link](present.contact(), "/api/link").Roster; len(sites) > 0 {
			w.Errorf("the sites are %+v", sites)
		}
		giveBack()
		former.contact().awaitText("/api/link", `"fenced":true`)
		d.wantAll(present)
	})
}

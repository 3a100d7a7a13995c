package simulation

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// AddNamedSites adds the sites "a", "b" and so on, with the given numbers of nodes. The first is to be the primary, and the
// others replicate from it with LinkToken. No node is started.
func (w *World) AddNamedSites(sizes ...int) []*Site {
	for i, size := range sizes {
		s := w.AddSite(string(rune('a'+i)), size)
		for _, n := range s.Nodes {
			n.ServeLink()
			n.Config.SiteName = s.Name
			if i > 0 {
				n.Config.Standby = true
				n.Config.LinkSource = strings.Join(w.Sites[0].LinkAddresses(), ",")
				n.Config.LinkTokenFile = n.Config.LinkFenceTokenFile
			}
		}
	}
	return w.Sites
}

// StartSites starts the sites of AddNamedSites in order, so that "b" is the successor. Without a witness, the mode is async.
func (w *World) StartSites() {
	for i, s := range w.Sites {
		s.Start()
		if i > 0 {
			w.AwaitStandbys(w.Sites[0], w.Sites[1:i+1]...)
		}
	}
	w.AwaitReady()
	w.Sites[0].chooseAsync()
}

// ChooseSynchronous makes all vhosts of this primary synchronous, and allows only the given sites as the standby.
func (s *Site) ChooseSynchronous(sites ...*Site) {
	var names []string
	for _, chosen := range sites {
		names = append(names, `"`+chosen.Name+`"`)
	}
	s.contact().awaitSubmit(http.MethodPut, "/api/global-parameters/"+api.ModeParameter,
		`{"value":{"link-confirm":"sync","link-on-loss":"degrade(10s)","sites":[`+strings.Join(names, ",")+`]}}`)
}

// AwaitStandbys waits until the running nodes of the standbys replicate from a primary, and are in its list of sites.
func (w *World) AwaitStandbys(primary *Site, standbys ...*Site) {
	w.t.Helper()
	for _, s := range standbys {
		w.Await("site "+s.Name+" follows site "+primary.Name, func() (err error) {
			for _, n := range s.Running() {
				err = errors.Join(err, n.followsSite(primary), w.Operator.Ready(n))
			}
			return err
		})
	}
}

func (n *Node) followsSite(primary *Site) error {
	var own, theirs api.Link
	operator := n.world.Operator
	if err := errors.Join(operator.Get(primary.contact(), "/api/link", &theirs), operator.Get(n, "/api/link", &own)); err != nil {
		return err
	}
	listed := slices.ContainsFunc(own.Roster, func(s api.LinkSite) bool { return s.Cluster == own.Cluster && s.Role == api.RoleStandby })
	lags := slices.ContainsFunc(own.Groups, func(g api.LinkGroup) bool { return g.CompleteAge == nil || *g.CompleteAge > 2 })
	if own.Source != theirs.Cluster || !listed || lags || !slices.Equal(own.Roster, theirs.Roster) {
		return fmt.Errorf("%s is %s of %q (lagging: %v) with the sites %+v, and the primary has %+v",
			n.Name, own.Role, own.Source, lags, own.Roster, theirs.Roster)
	}
	return nil
}

// awaitSynchronous waits until the confirms of this primary wait for a standby, which knows that it is the successor.
func (s *Site) awaitSynchronous(wanted *Site) {
	s.world.t.Helper()
	cluster := mustGet[api.Link](wanted.contact(), "/api/link").Cluster
	s.world.Await("confirms wait for site "+wanted.Name, func() error {
		waits := func(m api.VhostMode) bool { return m.InForce == "sync" && m.Standby == "standby-"+cluster }
		var modes []api.VhostMode
		if err := s.world.Operator.Get(s.contact(), "/api/link/modes", &modes); err != nil || !slices.ContainsFunc(modes, waits) {
			return errors.Join(err, fmt.Errorf("the modes are %+v", modes))
		}
		return nil
	})
	s.world.Await("site "+wanted.Name+" is the successor", func() error {
		sites := mustGet[api.Link](wanted.contact(), "/api/link").Roster
		if !slices.ContainsFunc(sites, func(x api.LinkSite) bool { return x.Cluster == cluster && x.Synchronous && x.Successor }) {
			return fmt.Errorf("the sites are %+v", sites)
		}
		return nil
	})
}

package simulation

import (
	"log"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
)

// presentToken replaces the token with which the standby calls the primary.
func (p linkedSites) presentToken(token string) {
	for _, n := range p.standby.Nodes {
		n.WriteFile("presented-token", token)
	}
}

// requireSync makes the default vhost wait for the standby.
func (p linkedSites) requireSync(onLoss string) {
	p.primary.contact().mustSubmit(http.MethodPut, linkPolicyPath, linkPolicy(`{"link-confirm":"sync","link-on-loss":"`+onLoss+`"}`))
	for _, n := range p.primary.Nodes {
		n.awaitText("/metrics", `understudy_link_confirm_mode{group="1",mode="up"} 1`)
	}
	p.awaitCaughtUp()
}

func TestASiteShowsThatTheOtherIsRefusedDeadOrGone(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), 3, 1)
		for _, n := range p.primary.Nodes {
			n.Config.LinkTLSCA = "" // or the standby's certificate would admit it
		}
		p.startHealthy()
		p.presentToken("a token that nobody knows")
		refused := shown{problem: api.ProblemLinkRefused, says: "--link-token-file", alert: "ReplicationStopped"}
		w.showsUntil(p.bySite(refused, refused), p.withoutSwitchover(func() { p.presentToken(LinkToken) }))

		p.primary.killNodes()
		dead := shown{
			problem: api.ProblemPrimaryUnreachable,
			says:    "understudy@1, understudy@2 and understudy@3",
			alert:   "PrimaryUnreachable",
		}
		w.showsUntil(p.bySite(shown{}, dead), p.withoutSwitchover(p.primary.Start))

		p.standby.killNodes()
		absent := shown{problem: api.ProblemStandbyAbsent, says: "Start the standby", alert: "ReplicationStopped"}
		w.showsUntil(p.bySite(absent, shown{}), p.standby.Start)

		n := p.primary.contact().neighbour()
		reader := mustGet[api.Status](n, "/api/status").Replication[0].Name
		n.mustRefuse(http.MethodDelete, "/api/link/readers/"+reader, "", "is connected")
		p.standby.killNodes()
		absent.says = "standby forget --force " + reader
		w.showsUntil(p.bySite(absent, shown{}), func() { n.mustSubmit(http.MethodDelete, "/api/link/readers/"+reader, "") })
	})
}

func TestBothSitesShowThatConfirmsAreBlockedOrDegraded(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), oneOrThree(w), 1).startHealthy()
		startTrafficAt(p.primary.Nodes, "", trickle("work"))
		for _, c := range []struct{ onLoss, problem, alert, standbySays string }{
			{"block", api.ProblemConfirmsBlocked, "ConfirmsBlocked", "confirms are blocked"},
			{"degrade(2s)", api.ProblemConfirmsDegraded, "ConfirmsDegraded", "confirms stop waiting"},
		} {
			p.requireSync(c.onLoss)
			w.awaitShown(allWell)
			w.showsUntil(p.bySite(
				shown{problem: c.problem, says: "vhost '/'", alert: c.alert},
				shown{problem: api.ProblemPrimaryUnreachable, says: c.standbySays, alert: "PrimaryUnreachable"},
			), p.withoutSwitchover(p.cutLink()))
		}
	})
}

// relayLink puts a relay between the sites. It fetches log entries from the machine "entries", so
// that cutting that machine off holds them back while heartbeats pass.
func (p linkedSites) relayLink() {
	files := p.Certificate("relay")
	secure, err := standby.ClientTLS(files, slog.New(slog.DiscardHandler))
	p.Must("read the certificate", err)
	logger := log.New(journalWriter{p.World, "relay"}, "", 0)
	from := func(machine string) http.Handler {
		relay := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: p.primary.LinkAddresses()[0]})
		relay.Transport = &http.Transport{DialContext: p.Network.Host(machine).DialContext, TLSClientConfig: secure}
		relay.ErrorLog = logger
		return relay
	}
	heartbeats, entries := from("relay"), from("entries")
	server := &http.Server{ErrorLog: logger, Handler: http.HandlerFunc(func(response http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" || strings.HasSuffix(r.URL.Path, "/read") {
			entries.ServeHTTP(response, r)
		} else {
			heartbeats.ServeHTTP(response, r)
		}
	})}
	l, err := p.Network.Host("relay").Listen("tcp", linkPort)
	p.Must("start the relay", err)
	p.running.Go(func() { _ = server.ServeTLS(l, files.Cert, files.Key) }) // until Close
	p.Cleanup(func() { _ = server.Close() })
	for _, n := range p.standby.Nodes {
		n.Config.LinkSource = "relay" + linkPort
	}
}

func TestBothSitesShowThatTheStandbyLags(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, oneOrThree(w), 1)
		p.relayLink()
		p.startHealthy()
		startTrafficAt(p.primary.Nodes, "", trickle("work"))
		lagging := shown{problem: api.ProblemStandbyLagging, says: "replication lag", alert: "ReplicationLag"}
		w.showsUntil(p.bySite(lagging, lagging), p.withoutSwitchover(partition(w, []string{"entries"}, Names(p.primary.Nodes))))
	})
}

// requestRejoin makes the former primary a standby of the promoted site.
func (p linkedSites) requestRejoin() {
	p.standby.contact().awaitSubmit(http.MethodPost, "/api/link/rejoin", "")
	p.standby.contact().awaitText("/api/link/rejoin", `"state":"done"`)
}

func TestBothSitesShowAFormerPrimaryUntilItRejoins(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), oneOrThree(w), 1).startHealthy()
		p.standby.contact().awaitText("/api/link/plan", `"planned":true`)
		p.standby.contact().mustSubmit(http.MethodPost, "/api/link/switchover", "{}")
		w.showsUntil(p.bySite(
			shown{problem: api.ProblemFenced, says: "standby rejoin", alert: "FormerPrimary"},
			shown{problem: api.ProblemStandbyAbsent, says: "standby rejoin", alert: "ReplicationStopped"},
		), p.requestRejoin)
	})
}

func TestBothSitesShowUnreplicatedMessagesUntilTheRejoin(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), oneOrThree(w), 1).startHealthy()
		heal := p.cutLink()
		p.primary.contact().storeWork(5)
		p.standby.contact().mustSubmit(http.MethodPost, forcedPromotionPath, "")
		heal()
		tail := shown{problem: api.ProblemLostTail, says: "standby lost-tail", alert: "FormerPrimary"}
		w.showsUntil(p.bySite(tail, tail), p.requestRejoin)
	})
}

func TestBothSitesShowASplitBrainWhileTheTokenCannotFence(t *testing.T) {
	const readToken = "a token that may only read"
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), oneOrThree(w), 1)
		for _, n := range p.primary.Nodes {
			n.Config.LinkServeTokenFile = n.WriteFile("read-token", readToken)
		}
		next := p.startHealthy().standby.contact()
		p.presentToken(readToken)
		w.Must("read the plan", next.shows("/api/link/plan", true, `"planned":false`, "--link-fence-token-file"))
		next.mustSubmit(http.MethodPost, forcedPromotionPath, "")
		split := shown{problem: api.ProblemSplitBrain, says: "Stop the former primary", alert: "SplitBrain"}
		w.showsUntil(p.bySite(split, split), func() {
			p.presentToken(LinkToken)
			for _, n := range p.standby.Nodes {
				n.awaitText("/api/link/promotion", `:true}`) // the fence is delivered
			}
			p.requestRejoin()
		})
	})
}

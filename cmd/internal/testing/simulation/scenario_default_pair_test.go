package simulation

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	modesPath      = "/api/link/modes"
	blockingMode   = `"mode":"sync","on_loss":"block","in_force":"sync"`
	invitationPath = "/api/link/invitations"
)

// startDefaultPair returns the nodes of a pair with default settings, once the standby needs no force after the primary's loss.
func startDefaultPair(w *World, link Link) (primary, standby *Node) {
	link(w, w.AddSite("a", 1), w.AddSite("b", 1))
	w.AwaitReady()
	primary, standby = w.Sites[0].Nodes[0], w.Sites[1].Nodes[0]
	primary.awaitText(modesPath, blockingMode)
	standby.awaitText("/api/link/plan", `"words":["standby","promote"]`)
	return primary, standby
}

func TestEveryNewPairIsSynchronousAndPromotedWithoutForce(t *testing.T) {
	for name, link := range map[string]Link{"invitation": ByInvitation, "token": ByToken, "sites": byDeclaration} {
		t.Run(name, func(t *testing.T) {
			Run(t, 1, func(w *World) {
				primary, standby := startDefaultPair(w, link)
				standby.mustRefuse(http.MethodPost, plainPromotion, "", "the primary answers")
				primary.Kill()
				standby.mustSubmit(http.MethodPost, plainPromotion, "")
				standby.awaitText(modesPath, `"mode":"sync","on_loss":"block","in_force":"async"`) // it has no standby yet
			})
		})
	}
}

func TestAStandbyThatMayHaveOlderVolumesNeedsForce(t *testing.T) {
	Run(t, 1, func(w *World) {
		primary, standby := startDefaultPair(w, ByInvitation)
		standby.Kill()
		primary.Kill()
		standby.Start()
		standby.awaitText("/api/link", `"role":"standby"`)
		standby.mustRefuse(http.MethodPost, plainPromotion, "", "since it started")
	})
}

func TestOnlyForceDropsOrPromotesAStandbyThatIsReplaced(t *testing.T) {
	Run(t, 1, func(w *World) {
		primary, standby := startDefaultPair(w, ByInvitation)
		primary.mustRefuse(http.MethodPost, invitationPath, "{}", "standby unpair")
		heal := partition(w, []string{primary.Name}, []string{standby.Name})
		primary.mustRefuse(http.MethodPost, removalPath, "{}", "--force")
		primary.mustRefuse(http.MethodDelete, "/api/link/readers/"+standby.Site.readerName(), "", "--force")
		former := "former-source-" + mustGet[api.Link](standby, "/api/link").Cluster
		primary.mustRefuse(http.MethodDelete, "/api/link/readers/"+former, "", "--force")
		primary.mustSubmit(http.MethodPost, removalPath, forced)
		primary.awaitText(modesPath, `"mode":"async"`)
		heal()
		standby.awaitText("/api/link", "not pinned")
		primary.mustSubmit(http.MethodPost, invitationPath, "{}")
		primary.Kill()
		standby.mustRefuse(http.MethodPost, plainPromotion, "", "has rejected this standby")
	})
}

func TestNoOtherChangeWeakensAModeWithoutTheRequiredStandby(t *testing.T) {
	const policy = `{"pattern":".*","apply-to":"vhost","definition":{%s}}`
	Run(t, 1, func(w *World) {
		primary, standby := startDefaultPair(w, ByInvitation)
		_, restore := backedUpShop(primary.Site)
		primary.awaitSubmit(http.MethodPut, "/api/policies/shop/p", fmt.Sprintf(policy, `"link-confirm":"async"`))
		restore.at = primary.awaitRecoveryPoint()
		primary.mustSubmit(http.MethodDelete, "/api/policies/shop/p", "")
		primary.mustSubmit(http.MethodPut, "/api/operator-policies/%2F/p", fmt.Sprintf(policy, `"link-on-loss":"block"`))
		var heal func()
		cutOffFirstAttempts := func() { // only the last part has the policy, and the others are repeated
			if heal == nil {
				heal = partition(w, []string{primary.Name}, []string{standby.Name})
				return
			}
			heal()
			heal = nil
		}
		restore.before("parts", cutOffFirstAttempts).mustFail(w, "would not learn")
		primary.mustRefuse(http.MethodPut, "/api/operator-policies/%2F/q", fmt.Sprintf(policy, `"link-confirm":"sync"`), "would not learn")
	})
}

func TestAModeChangesOnlyWithTheKnowledgeOfTheRequiredStandby(t *testing.T) {
	for path, body := range map[string]string{
		"/api/global-parameters/" + api.ModeParameter: `{"value":{"link-confirm":"async"}}`,
		"/api/policies/%2F/p":                         `{"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"async"}}`,
	} {
		Run(t, 1, func(w *World) {
			primary, standby := startDefaultPair(w, ByInvitation)
			heal := partition(w, []string{primary.Name}, []string{standby.Name})
			primary.mustRefuse(http.MethodPut, path, body, "standby forget --force")
			primary.awaitText(modesPath, blockingMode)
			heal()
			primary.awaitSubmit(http.MethodPut, path, body)
			primary.Kill()
			standby.mustRefuse(http.MethodPost, plainPromotion, "", "--force")
		})
	}
}

// An idle standby lacks only the notice of the change, so an index that is one entry too old lets it pass.
func TestAStandbyThatLacksOnlyTheNoticeStopsAChangeOfTheMode(t *testing.T) {
	Run(t, 1, func(w *World) {
		primary, standby := startDefaultPair(w, ByInvitation)
		for range 5 {
			time.Sleep(Between(w.Random("idle"), 5*time.Second, 6*time.Second))
			heal := partition(w, []string{primary.Name}, []string{standby.Name})
			primary.mustRefuse(http.MethodPut, modeParameterPath, `{"value":{"link-confirm":"async"}}`, "would not learn")
			heal()
		}
	})
}

func TestTheEndOfAutomaticFailoverKeepsAPairSynchronous(t *testing.T) {
	Run(t, 1, func(w *World) {
		protectedSites(w, 1, 1, ByInvitation)
		primary := w.Sites[0].Nodes[0]
		w.Must("turn failover off", failoverCommand("disable", api.FailoverChange{})(primary))
		time.Sleep(noticeTime)
		primary.awaitText(modesPath, blockingMode)
	})
}

func TestASwitchoverFailsAtASiteThatWasPromotedAndThenReplaced(t *testing.T) {
	Run(t, 1, func(w *World) {
		first, second := startDefaultPair(w, ByInvitation)
		second.mustSubmit(http.MethodPost, switchoverPath, "{}")
		second.awaitSubmit(http.MethodPost, "/api/link/rejoin", "")
		first.awaitText("/api/link/plan", `"planned":true`)
		first.mustSubmit(http.MethodPost, switchoverPath, "{}")
		second.mustRefuse(http.MethodPost, switchoverPath, "{}", "standby rejoin")
	})
}

func TestAPrimaryWithAnUnknownCertificateStillAnswers(t *testing.T) {
	Run(t, 1, func(w *World) {
		primary, standby := startDefaultPair(w, ByToken)
		primary.Stop()
		stranger := w.Certificate("another-host")
		primary.Config.LinkTLSCert, primary.Config.LinkTLSKey = stranger.Cert, stranger.Key
		primary.Start()
		w.AwaitReadyOf(primary.Site)
		standby.mustRefuse(http.MethodPost, plainPromotion, "", "the primary answers")
	})
}

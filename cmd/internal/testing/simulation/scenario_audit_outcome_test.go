package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestARefusedFailoverIsNoChangeInTheAuditLog(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := w.AddSite("a", 1).Nodes[0]
		n.Start()
		w.AwaitReady()
		if n.submit(http.MethodPost, "/api/link/failover/claim", `{"force":true}`) == nil {
			w.Errorf("a cluster without a witness has accepted a claim")
		}
		isClaim := func(x api.AuditLine) bool { return x.Event == "failover_claim_forced" }
		all := mustGet[[]api.AuditLine](n, "/api/audit")
		at := slices.IndexFunc(all, isClaim)
		if at < 0 || all[at].Outcome != "refused" || slices.ContainsFunc(mustGet[[]api.AuditLine](n, "/api/audit?changes=true"), isClaim) {
			w.Errorf("the audit log has %+v", all)
		}
	})
}

func TestAnAdministratorsWellKnownPasswordIsAProblemUntilItChanges(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := w.AddSite("a", 1).Nodes[0]
		n.Start()
		w.AwaitReady()
		for i, secret := range []string{"changeme", "8fj3k2l9d7", "chief", "k2l9d78fj3"} {
			n.awaitSubmit(http.MethodPut, "/api/users/chief", fmt.Sprintf(`{"password":%q,"tags":"administrator"}`, secret))
			w.Await("the password "+secret+" is judged", func() error {
				problems := mustGet[api.Status](n, "/api/status").Problems
				if slices.ContainsFunc(problems, func(p api.Problem) bool { return p.ID == "weak-password" }) != (i%2 == 0) {
					return fmt.Errorf("the problems are %+v", problems)
				}
				return nil
			})
		}
	})
}

package admin

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/surface"
)

func TestSurfaceOfRoutes(t *testing.T) {
	h := (&fake{}).handler()
	var lines []string
	for _, r := range slices.Concat(h.openRoutes(), h.apiRoutes(), h.accountRoutes(), h.linkRoutes(),
		h.failoverRoutes(), h.rejoinRoutes(), h.upgradeRoutes(), h.encryptionRoutes()) {
		lines = append(lines, variable.ReplaceAllString(r.path, "{}")+" "+r.method)
	}
	surface.Check(t, "routes.txt", lines)
}

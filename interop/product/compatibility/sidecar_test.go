//go:build interop

package compatibility

import "github.com/understudy-mq/understudy/interop/internal/harness"

// runBehindSidecar runs the scenarios of AMQP 0-9-1 through the release's sidecar.
func runBehindSidecar(r *run) {
	sidecar := harness.StartSidecar(r, r.node.AMQP)
	defer sidecar.Kill9()
	sidecar.Kill9()
	sidecar.SetBinary(r.released)
	r.must(sidecar.Start())
	r.must(sidecar.WaitReady(r.Context()))
	behind := *r
	behind.sidecar = sidecar.AMQP
	runScenarios(&behind)
}

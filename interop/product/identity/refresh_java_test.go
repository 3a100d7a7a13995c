//go:build interop

package identity

import (
	"testing"

	"github.com/understudy-mq/understudy/interop/programs"
)

func init() {
	refreshers["java"] = func(t *testing.T, r refresher) { r.run(t, programs.Java(t)) }
}

package nodetest

import (
	"os"
	"strings"
	"testing"
)

// WithoutAWS hides the host's AWS variables and files from a test, so that the test can reach no
// real service through them.
func WithoutAWS(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
}

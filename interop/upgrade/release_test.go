package upgrade

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

var long = flag.Bool("long", false, "run the binary of every release, not only of the first and the two newest")

// built returns the releases whose binaries the tests run. Building one takes about a minute of
// processor time. The data of all releases is tested in any case.
func built(t *testing.T) []Release {
	all := Releases(t)
	if *long {
		return all
	}
	return []Release{all[0], all[len(all)-2], all[len(all)-1]}
}

func TestEveryReleaseIsBuiltAndSaysItsVersion(t *testing.T) {
	for _, r := range built(t) {
		out, err := exec.Command(r.Binary(t), "--version").CombinedOutput()
		if err != nil || !strings.Contains(string(out), " "+r.Version+" ") {
			t.Errorf("the binary of %s says %q, %v", r.Version, out, err)
		}
	}
}

func TestAMalformedTableOfReleasesIsRefused(t *testing.T) {
	commit := strings.Repeat("0", 40)
	for text, fine := range map[string]bool{
		"# all\n\n0.1.0 " + commit + "\n": true, "0.1.0 f262981\n": false, "0.1.0\n": false, "# none\n": false, "": false,
	} {
		if _, err := parseReleases(text); (err == nil) != fine {
			t.Errorf("%q: %v", text, err)
		}
	}
}

package main

import (
	"flag"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

// fakeSimulation stands in for the simulation's test binary. It dies at seed 12, and runs no test
// at seed 20. Seed 31 does not repeat. Only seed 11 reports coverage of the code block b.
const fakeSimulation = `#!/bin/sh
seed=${2#-seed=}
[ "$4" = -shrink ] && echo "shrunk $seed" && exit 1
echo "$seed" >> seeds
echo "replay: TestEverything begins: make replay $seed"
[ $seed = 12 ] && kill -9 $$
[ $seed = 20 ] && exit
echo "replay: TestEverything took $((seed == 31 ? $$ : 1)) turns, fingerprint 0"
echo "1 seeds: 3600 simulated seconds"
[ -z "$6" ] || cat > "${6#*=}" <<END
mode: set
m/cmd/internal/cluster/pull/a.go:1.1,2.1 1 1
m/cmd/internal/cluster/pull/b.go:1.1,2.1 2 $((seed == 11))
m/cmd/internal/cluster/pull/c.go:1.1,2.1 4 0
END
`

func fakeSearch(t *testing.T, args ...string) (findings, error) {
	enterFakeRepository(t)
	writeFile(t, simulationDir+"/fake", fakeSimulation)
	writeFile(t, "bin/go", "#!/bin/sh\n[ $1 != test ] || cp \"$2/fake\" \"$6\"")
	flags := flag.NewFlagSet("simulate", flag.ContinueOnError)
	s := newSearch(testSettings(io.Discard), flags)
	must(t, flags.Parse(args))
	err := s.run(t.Context())
	return s.found, err
}

func TestASearchRunsEachSeedAndRepeatsAndShrinksTheOneThatDies(t *testing.T) {
	found, err := fakeSearch(t, "-seed=10", "-seeds=5", "-cover")
	if err == nil || found.Passed != 4 || found.SimulatedHours != 4 || len(found.Failed) != 1 {
		t.Fatalf("%v%v", found, err)
	}
	if !strings.HasSuffix(err.Error(), "make replay 12") {
		t.Errorf("the error has no command: %v", err)
	}
	seeds, err := os.ReadFile(simulationDir + "/seeds")
	if got := slices.Sorted(strings.FieldsSeq(string(seeds))); strings.Join(got, " ") != "10 11 12 12 13 14" {
		t.Errorf("the seeds are %v, %v", got, err)
	}
	if log, err := os.ReadFile(found.Failed[0].ShrunkLog); string(log) != "shrunk 12\n" {
		t.Errorf("shrinking has logged %q, %v", log, err)
	}
	if want := []packageCoverage{{"cluster/pull", 7, 3}, {"total", 7, 3}}; !slices.Equal(found.Coverage, want) {
		t.Errorf("the coverage is %v, want %v", found.Coverage, want)
	}
}

func TestASeedThatSimulatesNothingDoesNotPass(t *testing.T) {
	if found, err := fakeSearch(t, "-seed=20", "-seeds=1"); err == nil || found.Passed != 0 {
		t.Errorf("%v%v", found, err)
	}
}

func TestASeedThatDoesNotRepeatIsReported(t *testing.T) {
	found, err := fakeSearch(t, "-seed=30", "-seeds=3", "-twice")
	if err == nil || found.Passed != 3 || found.Repeated != 2 || !slices.Equal(found.NotRepeated, []uint64{31}) {
		t.Errorf("%v%v", found, err)
	}
}

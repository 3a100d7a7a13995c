package sidecartest

import (
	"math/rand/v2"
	"testing"
)

func TestAProgramOfAMQP10NoticesNoCut(t *testing.T) {
	const programsOfASite = 25
	rules := map[string]func(*rand.Rand) rule{
		"no frame": func(*rand.Rand) rule { return nil }, "input": everyInputFrame, "output": everyOutputFrame,
		"random frames": randomFrames,
	}
	var resumes uint64
	end := *firstSeed + *programs
	for first := *firstSeed; first < end; first += programsOfASite {
		withSite(t, func(s *site) {
			for seed := first; seed < min(first+programsOfASite, end); seed++ {
				want := s.play10(s.direct(), seed, undisturbed)
				for name, newRule := range rules {
					s.relay.set(newRule(rand.New(rand.NewPCG(seed, 2))))
					s.compare("cuts of "+name, seed, s.play10(s.address, seed, undisturbed), want)
				}
			}
			resumes += s.sidecar.Stats().Resumes
		})
	}
	t.Logf("%d resumes", resumes)
	if resumes < moves10**programs {
		t.Error("too few connections were cut")
	}
}

func TestAProgramOfAMQP10NoticesNoChangeOfItsNode(t *testing.T) {
	noticesNoChange(t, (*site).play10)
}

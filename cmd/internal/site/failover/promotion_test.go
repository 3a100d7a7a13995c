package failover

import "testing"

func TestOnlyOneStateAllowsAPromotionWithoutForce(t *testing.T) {
	safe := Promotion{Primary: PrimarySilent, Copy: CopyAwaited}
	text := func(bits, bit int) string { return []string{"", "x"}[bits>>bit&1] }
	reasons := map[string]bool{}
	for primary := range PrimarySilent + 1 {
		for state := range CopyAwaited + 1 {
			for bits := range 8 {
				p := Promotion{Primary: primary, Copy: state, Unaware: text(bits, 0), Rivals: text(bits, 1), WeakVhost: text(bits, 2)}
				reason := p.NeedsForce()
				if reasons[reason] = true; (reason == "") != (p == safe) {
					t.Errorf("%+v: %q", p, reason)
				}
			}
		}
	}
	if want := 9; len(reasons) != want {
		t.Errorf("%d answers, want one for each of the %d causes and for safety: %v", len(reasons), want-1, reasons)
	}
}

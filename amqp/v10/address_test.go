package v10

import "testing"

func TestAnExchangeWithoutAKeyRoutesByTheSubjectOnlyInTheOlderFormat(t *testing.T) {
	for address, want := range map[string]bool{"/exchange/e": true, "/exchange/e/": true, "/exchange/e/k": false, "/exchanges/e": false} {
		if at, refusal := targetOf(address); refusal != nil || at.exchange != "e" || at.bySubject != want {
			t.Errorf("%s is %+v, %v", address, at, refusal)
		}
	}
}

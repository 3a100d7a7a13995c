//go:build interop

package manual

import "testing"

// The procedures share one deployment, so each also begins with the files and settings that the
// earlier ones have left.
func TestEveryProcedureWorksOnTheFullDeployment(t *testing.T) {
	all, err := pages()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		t.Cleanup(func() { save(t, p) })
	}
	d := newDeployment(t, all)
	d.perform(fullDeployment)
	d.awaitVoters(d.standby)
	var checked []procedure
	for _, p := range fullProcedures {
		checked = append(checked, procedure{name: p.name, given: func(d *deployment) {
			d.send()
			d.perform(p)
			d.checkProtected()
		}})
	}
	d.performAll(t, checked)
}

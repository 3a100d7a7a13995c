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

// The page offers to name the witness before the first start.
func TestAPairIsDeployedByHandWithoutARestart(t *testing.T) {
	all, err := pages()
	if err != nil {
		t.Fatal(err)
	}
	const deploy, startStep = "by-hand#deploy-three-nodes", 4
	d := newDeployment(t, all)
	d.startWitness(d.witness)
	d.block(stepsOf(all, deploy)[0].block) // creates the certificates
	d.provision(nodesOf(d.primary)...)
	d.sectionFrom(deploy, startStep)
	d.send()
	d.perform(procedure{sections: []string{"by-hand#set-up-a-standby", "failover#enable-it", "by-hand#back-up"}})
	d.checkProtected()
}

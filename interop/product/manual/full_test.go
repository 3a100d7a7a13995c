package manual

import "strings"

// fullDeployment sets up the deployment of the production checklist: TLS, backups, a standby and a
// witness.
var fullDeployment = procedure{sections: []string{"production#deploy-three-nodes", "production#add-backups-a-standby-and-a-witness"}}

// fullProcedures each begin and end with the full deployment, so any selection of them can run.
var fullProcedures = []procedure{
	{name: "restart every node", given: (*deployment).restartEveryNode},
	{name: "single backup", sections: []string{"backup#take-a-single-backup"}},
	{name: "drill", sections: []string{"standby#drills"}},
	{name: "switchover", sections: []string{"standby#switchover", "standby#failback"}},
	{name: "automatic failover", given: func(d *deployment) {
		d.failOver()
		d.follow("sh", "# on each node\nsystemctl start understudy")
	}},
	// A cluster never uses a node's id twice, and the pages show the ids 1 to 3, so these come last.
	{name: "add and retire a standby node", given: func(d *deployment) {
		d.addFourthNode(d.standby)
		d.block(stepsOf(d.pages, "operate#retire-a-node")[0].block)
		d.run("understudy nodes delete 4", localhost)
		d.destroy(d.standby + "4")
	}},
	{name: "replace a lost node", given: func(d *deployment) { d.destroy(d.primary + "3") }, sections: []string{"operate#replace-a-node"}},
}

// checkProtected checks that the deployment is complete again, and has lost no message.
func (d *deployment) checkProtected() {
	d.t.Helper()
	d.awaitVoters(d.primary)
	d.awaitVoters(d.standby)
	d.section("production#check-the-deployment")
	d.checkMessages()
}

// restartEveryNode follows the restart of a node for each node of both sites.
func (d *deployment) restartEveryNode() {
	steps := stepsOf(d.pages, "operate#restart-a-node")
	for _, host := range append(nodesOf(d.standby), nodesOf(d.primary)...) {
		d.pointAt(host)
		d.block(steps[0].block)
		d.followOn([]string{host}, "sh", "sudo systemctl restart understudy")
		d.block(steps[1].block)
	}
}

// failOver kills the primary's nodes, and waits until the standby has taken over by itself.
func (d *deployment) failOver() {
	d.t.Helper()
	d.crash(nodesOf(d.primary)...)
	d.pointAt(d.standby + "1")
	d.await("understudy health active", func(output string) bool { return strings.HasSuffix(output, "ok\n") })
}

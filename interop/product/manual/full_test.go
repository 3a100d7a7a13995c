package manual

import (
	"encoding/json"
	"strings"
	"time"
)

// fullDeployment sets up a pair by hand, with TLS, backups and a witness.
var fullDeployment = procedure{sections: []string{"by-hand#deploy-three-nodes", "by-hand#add-backups-a-standby-and-a-witness"}}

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
	{name: "clear the record", sections: []string{"failover#clear-the-record", "failover#enable-it"}},
	{
		name:     "remove the standby",
		given:    func(d *deployment) { d.followOn(nodesOf(d.standby), "sh", "systemctl stop understudy") },
		sections: []string{"failover#remove-the-standby", "disaster#return-to-a-protected-pair"},
	},
	{
		name:     "a mistake in one vhost",
		given:    (*deployment).deleteOrders,
		sections: []string{"backup#restore-one-vhost", "backup#move-the-messages-back"},
	},
	{name: "a mistake in the whole cluster", given: (*deployment).deleteOrders, sections: []string{"backup#restore-a-pair"}},
	{name: "witness lost", given: func(d *deployment) { d.destroy(d.witness) }, sections: []string{"disaster#the-witness-is-lost"}},
	{
		name:     "standby lost",
		given:    func(d *deployment) { d.destroy(nodesOf(d.standby)...) },
		sections: []string{"disaster#the-standby-is-lost"},
	},
	{
		name:     "primary only",
		given:    func(d *deployment) { d.destroy(append([]string{d.witness}, nodesOf(d.standby)...)...) },
		sections: []string{"disaster#only-the-primary-is-left"},
	},
	{name: "quorum lost", given: (*deployment).losePrimaryQuorum, sections: []string{"disaster#return-to-a-protected-pair"}},
	{name: "standby only", given: (*deployment).loseExposedPrimary, sections: []string{"disaster#only-the-standby-is-left"}},
	{
		name: "fenced former primary only",
		given: func(d *deployment) {
			d.failOver()
			d.destroy(nodesOf(d.standby)...)
		},
		sections: []string{"disaster#only-a-former-primary-is-left"},
	},
	{name: "one node of the primary", given: (*deployment).keepOneNode, sections: []string{"by-hand#from-a-node-of-the-primary"}},
	{
		name: "one node of the standby",
		given: func(d *deployment) {
			d.exchangeSites()
			d.keepOneNode()
		},
		sections: []string{"by-hand#from-a-node-of-the-standby"},
	},
	{
		name:     "set-aside data only",
		given:    (*deployment).loseAllAfterARejoin,
		sections: []string{"disaster#undo-a-rejoin"},
	},
	{
		name: "backup only",
		given: func(d *deployment) {
			d.restoreFlags = "--backup " + d.awaitBackup().Backup
			d.destroy(append(nodesOf(d.standby), nodesOf(d.primary)...)...)
		},
		sections: []string{"by-hand#only-a-backup-is-left"},
	},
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
	d.awaitFailover()
}

func (d *deployment) awaitFailover() {
	d.t.Helper()
	d.pointAt(d.standby + "1")
	d.await("understudy health active", func(output string) bool { return strings.HasSuffix(output, "ok\n") })
}

// losePrimaryQuorum destroys two nodes of the primary, and waits until the standby has taken over.
func (d *deployment) losePrimaryQuorum() {
	d.destroy(d.primary+"2", d.primary+"3")
	d.awaitFailover()
}

// loseExposedPrimary destroys the primary after it has confirmed a message without the standby,
// which therefore does not take over by itself.
func (d *deployment) loseExposedPrimary() {
	d.crash(nodesOf(d.standby)...)
	d.await("understudy publish orders unreplicated && echo confirmed", func(output string) bool { return output == "confirmed\n" })
	d.destroy(nodesOf(d.primary)...)
	d.exchangeSites()
	d.follow("sh", "# on each node\nsystemctl start understudy")
}

// keepOneNode destroys every node but the first that the pages show. That node's site loses its
// quorum first, so it cannot react to the loss of the other.
func (d *deployment) keepOneNode() {
	d.await(listMessages+" --admin-url https://"+d.primary+"1:15672", d.listsAllMessages)
	d.destroy(append(nodesOf(d.primary)[1:], nodesOf(d.standby)...)...)
}

// loseAllAfterARejoin lets the standby take over and the former primary rejoin. It then stops the
// former primary, and destroys the other site.
func (d *deployment) loseAllAfterARejoin() {
	d.failOver()
	d.follow("sh", "# on each node\nsystemctl start understudy")
	d.await("understudy standby status", func(output string) bool { return strings.HasPrefix(output, "protected") })
	d.awaitVoters(d.primary)
	d.crash(nodesOf(d.primary)...)
	d.destroy(nodesOf(d.standby)...)
}

// deleteOrders makes a mistake, and waits until the backup has it too.
func (d *deployment) deleteOrders() {
	d.restoreFlags = "--at " + d.awaitBackup().Until.Format(time.RFC3339Nano)
	d.run("understudy queues delete orders", localhost)
	d.awaitBackup()
}

// backupStatus is the ID and the recovery point of the current backup.
type backupStatus struct {
	Backup string
	Until  time.Time
}

// awaitBackup waits until the backup has every earlier change. Its recovery point hardly advances on
// an idle cluster, so the function keeps making changes.
func (d *deployment) awaitBackup() backupStatus {
	now := time.Now()
	var status backupStatus
	d.await("understudy queues add tick >/dev/null && understudy queues delete tick >/dev/null && understudy backup show --json",
		func(output string) bool {
			return json.Unmarshal([]byte(output), &status) == nil && status.Until.After(now)
		})
	return status
}

//go:build interop

package manual

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// lifecycle is an operator who only edits deployment.yaml, and does what the commands print.
type lifecycle struct {
	*declared
	described string // the file, with the manual's addresses
}

func TestADeclaredDeploymentChangesUnnoticed(t *testing.T) {
	l := &lifecycle{declared: deploy(t)}
	l.described = strings.ReplaceAll(l.run("cat mq/deployment.yaml", localhost), "127.0.", "10.0.")
	l.run("understudy queues add orders; echo old-password | understudy users add shop -", localhost)
	l.run("understudy permissions set shop '.*' '.*' '.*'", localhost)
	finish := l.startTraffic()

	l.change("backup-to:", "settings:\n  log-level: info\nbackup-to:")
	l.change("10.0.0.3]", "10.0.0.3, 10.0.0.4]", "10.0.1.3]\n", "10.0.1.3]\n  north: [10.0.4.1, 10.0.4.2, 10.0.4.3]\n")
	l.awaitSites("east", "north", "west")

	secrets := []string{"ca.crt", "peer-secret", "sites-secret", "backup.key"}
	l.run("mkdir old; cd mq; cp "+strings.Join(secrets, " ")+" ../old", localhost)
	const rotate = "rotate: {ca: %[1]s, peer-secret: %[1]s, sites-secret: %[1]s, backup-key: %[1]s}\n"
	l.change("settings:", fmt.Sprintf(rotate, "add")+"settings:")
	l.change(fmt.Sprintf(rotate, "add"), fmt.Sprintf(rotate, "use"))
	l.change(fmt.Sprintf(rotate, "use"), "")
	for _, name := range secrets {
		l.run("if cmp -s mq/"+name+" old/"+name+"; then exit 1; fi", localhost)
	}

	l.startWitness(secondWitness)
	l.askWitness("auth/role/add", `{"name":"root"}`)
	for _, user := range []string{"root", "old", "new"} {
		l.askWitness("auth/user/add", `{"name":"`+user+`","password":"secret"}`)
		l.askWitness("auth/user/grant", `{"user":"`+user+`","role":"root"}`)
	}
	l.askWitness("auth/enable", "{}")
	l.file("witness-login", "old:secret\n")
	l.change(firstWitness, secondWitness, "backup-to:", "witness-token-file: ../witness-login\nbackup-to:")
	l.crash(firstWitness)
	l.file("witness-login", "new:secret\n")
	l.change("backup-to:", "# The witness has a new login.\nbackup-to:")
	l.askWitness("auth/user/delete", `{"name":"old"}`)
	l.rotatePassword()

	east := append(nodesOf(firstSite), firstSite+"4")
	l.destroy(east...)
	l.await("understudy standby status", func(output string) bool { return strings.Contains(output, "\nprotected:") })
	steps := stepsOf(l.pages, declaredPair)
	l.take(steps[1].block)
	l.takeOn(east, steps[2].block)
	l.awaitSites("east", "north", "west")

	spare := l.spareSite()
	l.change(regexp.MustCompile(`  `+spare+`: .*\n`).FindString(l.described), "")
	l.awaitSites(slices.DeleteFunc([]string{"east", "north", "west"}, func(name string) bool { return name == spare })...)
	finish()
}

var (
	changedHost = regexp.MustCompile(`(?m)^  hosts/127(\S+) +(\w+)`)
	printedStep = regexp.MustCompile(`(?m)^(?:next|then): (.*)`)
)

// change replaces texts in the file, and follows the section on changes and the steps that the command prints.
func (l *lifecycle) change(pairs ...string) {
	edited := strings.NewReplacer(pairs...).Replace(l.described)
	if edited == l.described {
		l.t.Fatalf("%q changes nothing in\n%s", pairs, edited)
	}
	l.described = edited
	l.run("cp -a written/. mq", localhost) // the command compares with the files that it has written
	l.file("mq/deployment.yaml", l.localize(edited, localhost))
	steps := stepsOf(l.pages, changes)
	write, distribute, _ := strings.Cut(steps[1].block.text, "\n")
	printed := l.run(write, localhost)
	l.t.Log(printed)
	l.moveToLoopback()
	l.run(distribute+"\n. mq/operator.env", localhost)
	hosts := map[string][]string{}
	for _, found := range changedHost.FindAllStringSubmatch(printed, -1) {
		hosts[found[2]] = append(hosts[found[2]], "10"+found[1])
	}
	running := slices.Concat(hosts["install"], hosts["reload"], hosts["restart"])
	if regexp.MustCompile(`sidecar +restart`).MatchString(printed) {
		l.t.Fatal("a restart of the sidecar would close the application's connection")
	}
	for _, found := range printedStep.FindAllStringSubmatch(printed, -1) {
		switch step := found[1]; {
		case strings.HasPrefix(step, "install them"):
			l.takeOn(running, steps[2].block)
			l.take(steps[3].block)
		case strings.HasSuffix(step, "settings reload"):
			for _, host := range running {
				if strings.HasSuffix(host, ".1") {
					l.run("understudy settings reload --admin-url https://"+host+":15672", localhost)
				}
			}
		case strings.HasPrefix(step, "restart what"):
			l.restart(hosts["restart"])
		case strings.HasPrefix(step, "start what is marked join"):
			l.takeOn(hosts["join"], stepsOf(l.pages, declaredPair)[2].block)
			for _, host := range hosts["join"] {
				l.run("export UNDERSTUDY_ADMIN_URL=https://"+host+":15672\n"+
					stepsOf(l.pages, "operate#restart-a-node")[1].block.text+". mq/operator.env", localhost)
			}
		case strings.HasPrefix(step, "start what"):
			l.takeOn(hosts["start"], stepsOf(l.pages, declaredPair)[2].block)
		case strings.HasPrefix(step, "stop the nodes"):
			l.followOn(hosts["stop"], "sh", "systemctl stop understudy")
			l.followAdvice(`understudy standby forget (--force )?[\w-]+`)
		case strings.HasSuffix(step, "understudy failover disable"):
			l.run("understudy failover disable", localhost)
		case strings.HasPrefix(step, "if automatic failover"):
			l.followAdvice(`understudy failover enable --after \w+`)
		}
		l.wantSynchronous(found[1])
	}
	l.take(stepsOf(l.pages, declaredPair)[5].block)
}

// askWitness sends a request to the second witness, as its user root once that exists.
func (l *lifecycle) askWitness(path, body string) {
	const post = "curl -sS --retry 30 --retry-connrefused --retry-delay 1 --cacert witness-ca.crt https://" + secondWitness + ":2379/v3/"
	login := l.run(post+`auth/authenticate -d '{"name":"root","password":"secret"}'`, localhost)
	header := ""
	if token := regexp.MustCompile(`"token":"(.*?)"`).FindStringSubmatch(login); token != nil {
		header = " -H 'Authorization: " + token[1] + "'"
	}
	l.run(post+path+header+" --fail-with-body -d '"+body+"'", localhost)
}

// rotatePassword follows the section on an application's password. The application keeps its connection.
func (l *lifecycle) rotatePassword() {
	wantLogins := func(oldWorks bool) {
		for password, want := range map[string]bool{"old-password": oldWorks, "new-password": true} {
			conn, err := amqp.Dial(l.sidecarURL("shop:" + password))
			if (err == nil) != want {
				l.t.Fatalf("the login with %s gives %v", password, err)
			}
			if err == nil {
				must(l.t, conn.Close())
			}
		}
	}
	l.run("echo new-password | understudy users password shop - --overlap 1h", localhost)
	wantLogins(true)
	l.run("echo new-password | understudy users password shop -", localhost)
	wantLogins(false)
}

// followAdvice runs a command once the problems name it.
func (l *lifecycle) followAdvice(pattern string) {
	l.await("understudy problems", func(output string) bool {
		advice := regexp.MustCompile(pattern).FindString(strings.Join(strings.Fields(output), " "))
		return advice != "" && strings.Contains(l.run(advice+" && echo accepted || true", localhost), "accepted")
	})
}

// restart follows the section on restarts for each host.
func (l *lifecycle) restart(hosts []string) {
	steps := stepsOf(l.pages, "operate#restart-a-node")
	for _, host := range hosts {
		l.run("export UNDERSTUDY_ADMIN_URL=https://"+host+":15672\n"+steps[0].block.text, localhost)
		l.followOn([]string{host}, "sh", "sudo systemctl restart understudy")
		l.run(steps[1].block.text+". mq/operator.env", localhost)
		l.wantSynchronous("the restart of " + host)
	}
}

// wantSynchronous fails the test unless confirms wait for a standby right now.
func (l *lifecycle) wantSynchronous(after string) {
	l.t.Helper()
	if modes := l.run("understudy standby mode --json", localhost); !strings.Contains(compact(modes), `"in_force":"sync"`) {
		l.t.Fatalf("after '%s', the modes are %s", after, modes)
	}
}

// spareSite returns the standby for which confirms do not wait.
func (l *lifecycle) spareSite() string {
	status := compact(l.run("understudy standby status --json", localhost))
	return regexp.MustCompile(`"name":"(\w+)","role":"standby"}`).FindStringSubmatch(status)[1]
}

func compact(text string) string { return strings.Join(strings.Fields(text), "") }

// awaitSites waits until the deployment has exactly these sites, and no problem.
func (l *lifecycle) awaitSites(names ...string) {
	l.t.Helper()
	name := regexp.MustCompile(`"name":"(\w+)","role":"(?:primary|standby)"`)
	l.await("understudy standby status --json", func(output string) bool {
		var found []string
		for _, m := range name.FindAllStringSubmatch(compact(output), -1) {
			found = append(found, m[1])
		}
		slices.Sort(found)
		return slices.Equal(found, names)
	})
	l.take(stepsOf(l.pages, declaredPair)[5].block)
}

// startTraffic starts an application without any code to reconnect, which receives each numbered message that it sends.
func (l *lifecycle) startTraffic() (finish func()) {
	ch := l.connect("shop:old-password", 30*time.Minute)
	deliveries, err := ch.Consume("orders", "", false, false, false, false, nil)
	must(l.t, err)
	roundTrip := func(body string) error {
		confirm, err := ch.PublishWithDeferredConfirm("", "orders", true, false, amqp.Publishing{Body: []byte(body)})
		if err != nil || !confirm.Wait() {
			return fmt.Errorf("message %s is not confirmed (error: %v)", body, err)
		}
		got := <-deliveries
		if string(got.Body) != body || got.Redelivered {
			return fmt.Errorf("got the message %q (redelivered: %t), want %s", got.Body, got.Redelivered, body)
		}
		return got.Ack(false)
	}
	stop, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		pace := time.NewTicker(50 * time.Millisecond)
		defer pace.Stop()
		for number := 1; ; number++ {
			select {
			case <-stop:
				ended <- roundTrip("last")
				return
			case <-pace.C:
			}
			if err := roundTrip(strconv.Itoa(number)); err != nil {
				ended <- err
				return
			}
		}
	}()
	return func() {
		close(stop)
		must(l.t, <-ended)
	}
}

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "runtests:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	divider := slices.Index(args, "--")
	listing := slices.Equal(args, []string{"list"})
	if divider < 1 && !listing {
		return errors.New("usage: runtests TIER [FLAGS] -- PACKAGES, or runtests list")
	}
	existing, err := readInventory()
	if err != nil {
		return err
	}
	r, err := parseRest(restText, existing)
	if err != nil {
		return err
	}
	if listing {
		return json.NewEncoder(os.Stdout).Encode(r.short(existing))
	}
	var dirs []string
	for _, name := range args[divider+1:] {
		if dir := dirOf(name); len(existing[dir]) > 0 { // Go would compile a package without tests, and all its dependencies
			dirs = append(dirs, dir)
		}
	}
	selections, err := r.selections(args[0], dirs)
	for _, selected := range selections {
		err = errors.Join(err, goTest(slices.Concat(args[1:divider], selected)))
	}
	return err
}

func goTest(args []string) error {
	args = toolchain.Test("pkgname", args...)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd.Run()
}

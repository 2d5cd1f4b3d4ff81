// Shell commands, deadlines and retries. An error here ends the trial.

package main

import (
	"context"
	"fmt"
	"log"
	"os/exec"
	"time"
)

func must(err error) {
	if err != nil {
		log.Fatal("availability: ", err)
	}
}

func shell(format string, args ...any) {
	script := fmt.Sprintf(format, args...)
	if output, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		must(fmt.Errorf("%s: %w: %s", script, err, output))
	}
}

func within(limit time.Duration, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return call(ctx)
}

// eventually reports whether condition becomes true within a minute.
func eventually(condition func() bool) bool {
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		if condition() {
			return true
		}
	}
	return false
}

// retry repeats call until it succeeds, and ends the trial if that takes more than a minute.
func retry(action string, call func(context.Context) error) {
	var err error
	if !eventually(func() bool { err = within(5*time.Second, call); return err == nil }) {
		must(fmt.Errorf("cannot %s: %w", action, err))
	}
}

func errorOf[T any](_ T, err error) error { return err }

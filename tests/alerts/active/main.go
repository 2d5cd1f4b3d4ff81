// Command active scrapes each target once, and prints the alerts whose expression holds.
//
//	active RULES [JOB POD URL]...
//
// It ignores a rule's `for`. A rule over a rate never holds, because a rate needs two scrapes.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/model/textparse"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
)

func scrape(into storage.Appender, now time.Time, job, pod, url string) error {
	response, err := (&http.Client{Timeout: 10 * time.Second}).Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %v", url, response.Status, err)
	}
	for series := textparse.NewPromParser(append(page, "up 1\n"...), labels.NewSymbolTable(), false); err == nil; {
		var entry textparse.Entry
		if entry, err = series.Next(); entry == textparse.EntrySeries {
			var own labels.Labels
			series.Labels(&own)
			_, _, value := series.Series()
			_, err = into.Append(0, labels.NewBuilder(own).Set("job", job).Set("pod", pod).Labels(), now.UnixMilli(), value)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func run(ctx context.Context, directory, rulesPath string, targets []string) error {
	content, err := os.ReadFile(rulesPath)
	groups, errs := rulefmt.Parse(content, false, model.UTF8Validation, parser.NewParser(parser.Options{}), slog.New(slog.DiscardHandler))
	if err = errors.Join(append(errs, err)...); err != nil {
		return err
	}
	db, err := tsdb.Open(directory, nil, nil, tsdb.DefaultOptions(), nil)
	if err != nil {
		return err
	}
	defer db.Close()
	now, appender := time.Now(), db.Appender(ctx)
	for target := range slices.Chunk(targets, 3) {
		err = errors.Join(err, scrape(appender, now, target[0], target[1], target[2]))
	}
	if err = errors.Join(err, appender.Commit()); err != nil {
		return err
	}
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 1_000_000, Timeout: time.Minute})
	for _, group := range groups.Groups {
		for _, rule := range group.Rules {
			query, err := engine.NewInstantQuery(ctx, db, nil, rule.Expr, now)
			if err != nil {
				return err
			}
			alerts, err := query.Exec(ctx).Vector()
			if err != nil {
				return err
			}
			if len(alerts) > 0 {
				fmt.Println(rule.Alert)
			}
		}
	}
	return nil
}

func main() {
	if len(os.Args)%3 != 2 {
		log.Fatal("usage: active RULES [JOB POD URL]...")
	}
	directory, err := os.MkdirTemp("", "quorate-alerts")
	if err == nil {
		err = errors.Join(run(context.Background(), directory, os.Args[1], os.Args[2:]), os.RemoveAll(directory))
	}
	if err != nil {
		log.Fatal(err)
	}
}

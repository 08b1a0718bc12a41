// Command trivy-db makes Trivy's database of advisories in the OSV format, with
// the packages Trivy's own is made with:
//
//	trivy-db CACHE FOLDER…     folders of JSON files, an advisory each; CACHE is Trivy's --cache-dir
//
// Those packages read distributions from their own lists only, so these advisories are put in here.
//
// They take too long for millions of advisories. In place of a folder, a sorted file ROWS.tsv is therefore copied
// into the database as it is: bucket, inner bucket (a package, or empty), key and JSON value.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/aquasecurity/trivy-db/pkg/db"
	"github.com/aquasecurity/trivy-db/pkg/ecosystem"
	"github.com/aquasecurity/trivy-db/pkg/metadata"
	"github.com/aquasecurity/trivy-db/pkg/types"
	"github.com/aquasecurity/trivy-db/pkg/utils"
	"github.com/aquasecurity/trivy-db/pkg/vulnsrc/osv"
	"go.etcd.io/bbolt"
)

func main() {
	if err := run(os.Args[1], os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, "trivy-db:", err)
		os.Exit(1)
	}
}

func run(cache string, folders []string) error {
	if err := db.Init(filepath.Join(cache, "db"), db.WithBoltOptions(&bbolt.Options{NoSync: true})); err != nil {
		return err
	}
	defer db.Close()
	sources := map[ecosystem.Type]types.DataSource{}
	for _, kind := range []ecosystem.Type{ecosystem.Go, ecosystem.Npm, ecosystem.Pip, ecosystem.Maven} {
		sources[kind] = types.DataSource{ID: "osv", Name: "OSV"}
	}
	into := db.Config{}
	for _, folder := range folders {
		if strings.HasSuffix(folder, ".tsv") {
			if err := copyRows(folder); err != nil {
				return err
			}
			continue
		}
		if err := osv.New("", "osv", sources).Update(folder); err != nil {
			return err
		}
		err := into.BatchUpdate(func(tx *bbolt.Tx) error {
			return utils.FileWalk(folder, func(from io.Reader, _ string) error { return distribution(tx, from) })
		})
		if err != nil {
			return err
		}
	}
	// Without an advisory from a folder, the list of IDs would not exist.
	err := into.Connection().Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucketIfNotExists([]byte("vulnerability-id"))
		return err
	})
	if err != nil {
		return err
	}
	err = into.ForEachVulnerabilityID(func(tx *bbolt.Tx, id string) error {
		if err := into.SaveAdvisoryDetails(tx, id); err != nil {
			return err
		}
		return into.PutVulnerability(tx, id, types.Vulnerability{Title: id, Severity: "UNKNOWN"})
	})
	if err != nil {
		return err
	}
	// Nothing newer is to be looked for, ever.
	ever := time.Now().AddDate(100, 0, 0)
	return metadata.NewClient(filepath.Join(cache, "db")).Update(
		metadata.Metadata{Version: db.SchemaVersion, NextUpdate: ever, UpdatedAt: time.Now(), DownloadedAt: time.Now()})
}

// copyRows commits often, because bbolt splits its pages only then.
func copyRows(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	rows := bufio.NewScanner(file)
	for more := true; more; {
		err := db.Config{}.Connection().Update(func(tx *bbolt.Tx) error {
			for range 20000 {
				if more = rows.Scan(); !more {
					return rows.Err()
				}
				fields := strings.SplitN(rows.Text(), "\t", 4)
				bucket, err := tx.CreateBucketIfNotExists([]byte(fields[0]))
				if err == nil && fields[1] != "" {
					bucket, err = bucket.CreateBucketIfNotExists([]byte(fields[1]))
				}
				if err != nil {
					return err
				}
				if err := bucket.Put([]byte(fields[2]), []byte(fields[3])); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// What Trivy calls the distributions.
var distributions = map[string]string{"Debian": "debian ", "Alpine": "alpine ", "Rocky Linux": "rocky ", "Wolfi": "wolfi"}

// distribution takes in what an advisory says of a distribution's packages: the version that mends them.
func distribution(tx *bbolt.Tx, from io.Reader) error {
	var entry osv.Entry
	if err := json.NewDecoder(from).Decode(&entry); err != nil {
		return err
	}
	into := db.Config{}
	for _, affected := range entry.Affected {
		name, release, _ := strings.Cut(string(affected.Package.Ecosystem), ":")
		platform, found := distributions[name]
		if !found {
			continue
		}
		platform += strings.TrimPrefix(release, "v")
		source := types.DataSource{ID: types.SourceID(strings.Fields(platform)[0]), Name: name}
		if err := into.PutDataSource(tx, platform, source); err != nil {
			return err
		}
		events := affected.Ranges[0].Events
		advisory := types.Advisory{FixedVersion: events[len(events)-1].Fixed}
		for _, id := range append(entry.Aliases, entry.Upstream...) {
			if err := into.PutAdvisoryDetail(tx, id, affected.Package.Name, []string{platform}, advisory); err != nil {
				return err
			}
			if err := into.PutVulnerabilityID(tx, id); err != nil {
				return err
			}
		}
	}
	return nil
}

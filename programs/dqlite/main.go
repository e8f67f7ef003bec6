// A set in dqlite as a node: one request on each line of standard input, one answer on standard output.
//
// The arguments are the node's address, that of the first node, and `plain` or `pinned`. The program never repeats
// a statement. With `pinned` it uses a connection of its own for each, on which database/sql does not either.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"log"
	"os"
	"time"

	"github.com/canonical/go-dqlite/app"
)

type request struct {
	ID    json.RawMessage
	F     string
	Key   string
	Value int64
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func add(ctx context.Context, db *sql.DB, r request, pinned bool) error {
	exec := db.ExecContext
	if pinned {
		conn, err := db.Conn(ctx)
		if err != nil {
			return err
		}
		defer conn.Close()
		exec = conn.ExecContext
	}
	_, err := exec(ctx, "INSERT INTO elements VALUES (?, ?)", r.Key, r.Value)
	return err
}

func read(ctx context.Context, db *sql.DB, key string) (json.RawMessage, error) {
	var list []byte
	err := db.QueryRowContext(ctx, "SELECT json_group_array(value) FROM elements WHERE key = ?", key).Scan(&list)
	return list, err
}

func answer(db *sql.DB, r request, pinned bool) map[string]any {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	switch r.F {
	case "add":
		if err := add(ctx, db, r, pinned); err != nil {
			return map[string]any{"id": r.ID, "type": "info", "error": err.Error()}
		}
	case "read":
		list, err := read(ctx, db, r.Key)
		if err != nil {
			return map[string]any{"id": r.ID, "type": "fail", "error": err.Error()}
		}
		return map[string]any{"id": r.ID, "type": "ok", "value": list}
	}
	return map[string]any{"id": r.ID, "type": "ok"}
}

func main() {
	address, first, pinned := os.Args[1], os.Args[2], os.Args[3] == "pinned"
	options := []app.Option{app.WithAddress(address)}
	if address != first {
		options = append(options, app.WithCluster([]string{first}))
	}
	node := must(app.New(".", options...))
	if err := node.Ready(context.Background()); err != nil {
		log.Fatal(err)
	}
	db := must(node.Open(context.Background(), "store"))
	if address == first {
		must(db.Exec("CREATE TABLE IF NOT EXISTS elements (key TEXT, value INTEGER)"))
	}

	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var r request
		if in.Decode(&r) != nil {
			return
		}
		if r.ID == nil { // the line `init` gets no answer
			continue
		}
		if err := out.Encode(answer(db, r, pinned)); err != nil {
			log.Fatal(err)
		}
	}
}

// Tests the SQL example of docs/guides/go.md. packages.clients.test.ts puts both into one package.
package billing

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"testing"

	_ "github.com/lib/pq"
)

func TestALateWriteIsRejected(t *testing.T) {
	db, err := sql.Open("postgres", os.Getenv("DATABASE_URL"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec(`CREATE TABLE accounts (id int, balance int, fencing_token bigint NOT NULL DEFAULT 0);
		INSERT INTO accounts (id) VALUES (7)`); err != nil {
		t.Fatal(err)
	}
	writes := []struct {
		fence uint64
		want  error
	}{{1, nil}, {1<<53 - 1, nil}, {1<<53 - 1, nil}, {1<<53 - 2, ErrStale}}
	for balance, write := range writes {
		if err := SetBalance(context.Background(), db, write.fence, 7, balance); !errors.Is(err, write.want) {
			t.Fatalf("write %d: got %v, want %v", balance, err, write.want)
		}
	}
	var balance int
	if err := db.QueryRow("SELECT balance FROM accounts").Scan(&balance); err != nil || balance != 2 {
		t.Fatalf("the balance is %d, error %v", balance, err)
	}
}

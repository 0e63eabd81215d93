// Tests the SQL example of docs/guides/go.md. packages.clients.serial.full.test.ts puts both into one package.
package billing

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"testing"

	_ "github.com/lib/pq"
)

// The old holder reads, the new holder reads, the old one writes, and the new one writes.
func TestALateWriteIsRejected(t *testing.T) {
	db, err := sql.Open("postgres", os.Getenv("DATABASE_URL"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec(`CREATE TABLE accounts (id int, balance int, fencing_token bigint NOT NULL DEFAULT 0);
		INSERT INTO accounts (id, balance) VALUES (7, 100)`); err != nil {
		t.Fatal(err)
	}
	const oldFence, newFence = 1<<53 - 2, 1<<53 - 1
	ctx := context.Background()
	oldHasRead, newHasRead, late := make(chan bool), make(chan bool), make(chan error)
	go func() {
		late <- ChangeBalance(ctx, db, oldFence, 7, func(balance int) int {
			close(oldHasRead)
			<-newHasRead
			return balance + 10
		})
	}()
	select {
	case <-oldHasRead:
	case err := <-late:
		t.Fatalf("the old holder could not read: %v", err)
	}
	if err := ChangeBalance(ctx, db, newFence, 7, func(balance int) int {
		close(newHasRead)
		if err := <-late; !errors.Is(err, ErrStale) {
			t.Errorf("the late write: got %v, want %v", err, ErrStale)
		}
		return balance + 25
	}); err != nil {
		t.Fatal(err)
	}
	var balance int
	if err := db.QueryRow("SELECT balance FROM accounts").Scan(&balance); err != nil || balance != 125 {
		t.Fatalf("the balance is %d, error %v", balance, err)
	}
}

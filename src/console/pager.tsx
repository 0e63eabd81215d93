/** Links to the pages of a sorted list. */

interface PagerProps {
  /** Starts at 1. */
  readonly page: number;
  readonly pages: number;
  readonly linkToPage: (page: number) => string;
}

export function Pager({ page, pages, linkToPage }: PagerProps) {
  if (pages === 1) return null;
  // A link that leads nowhere stays the same element, so that it keeps the focus.
  const link = (label: string, to: number) =>
    to === page || to < 1 || to > pages ? (
      <a class="quiet" tabIndex={-1}>
        {label}
      </a>
    ) : (
      <a href={linkToPage(to)} tabIndex={0}>
        {label}
      </a>
    );
  return (
    <nav class="pager" aria-label="Pages of the list">
      {link('First', 1)}
      {link('Previous', page - 1)}
      <span>
        Page {page} of {pages}
      </span>
      {link('Next', page + 1)}
      {link('Last', pages)}
    </nav>
  );
}

// Light or dark colours: those of the system, until the button selects the others.

export function colours() {
  const dark = matchMedia("(prefers-color-scheme: dark)");
  const button = /** @type {HTMLElement} */ (document.getElementById("theme"));
  const apply = () => {
    const theme = stored() ?? (dark.matches ? "dark" : "light");
    document.documentElement.dataset.theme = theme;
    const other = theme === "dark" ? "light" : "dark";
    button.setAttribute("aria-label", `Use ${other} colours`);
    document.dispatchEvent(new Event("theme"));
  };
  button.addEventListener("click", () => {
    const now = document.documentElement.dataset.theme;
    store(now === "dark" ? "light" : "dark");
    apply();
  });
  dark.addEventListener("change", apply);
  apply();
}

/** What was chosen before. A browser that keeps nothing is no reason to fail. */
function stored() {
  try {
    return localStorage.getItem("weft.theme");
  } catch {
    return null;
  }
}

/** @param {string} theme */
function store(theme) {
  try {
    localStorage.setItem("weft.theme", theme);
  } catch {
    document.documentElement.dataset.theme = theme;
  }
}

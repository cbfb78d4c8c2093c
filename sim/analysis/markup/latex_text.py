"""Write any text so that pdfLaTeX prints it without a package, in its default fonts."""

# This file is about characters that look like others.
# ruff: noqa: RUF001

from __future__ import annotations

import re
import unicodedata


def _commands(pairs: str, form: str) -> dict[str, str]:
    """Read words such as `≤leq`: a character, and the name of the command that prints it."""
    return {pair[0]: form.format(pair[1:]) for pair in pairs.split()}


_GREEK = """
    αalpha βbeta γgamma δdelta εvarepsilon ϵepsilon ζzeta ηeta θtheta ϑvartheta ιiota κkappa
    λlambda μmu νnu ξxi πpi ρrho σsigma ςvarsigma τtau υupsilon φvarphi ϕphi χchi ψpsi ωomega
    ΓGamma ΔDelta ΘTheta ΛLambda ΞXi ΠPi ΣSigma ΥUpsilon ΦPhi ΨPsi ΩOmega
"""
_LIKE_LATIN = dict(zip("ΑΒΕΖΗΙΚΜΝΟΡΤΧο", "ABEZHIKMNOPTXo", strict=True))
"""The Greek letters for which LaTeX has no command."""
_MATHEMATICS = """
    ≤leq ⩽leq ≥geq ⩾geq ≠neq ≈approx ≃simeq ≅cong ∼sim ≡equiv ∝propto ≪ll ≫gg ≺prec ≻succ
    ⪯preceq ⪰succeq ∈in ∉notin ⊂subset ⊆subseteq ⊃supset ⊇supseteq ∪cup ∩cap ∖setminus ∅emptyset
    ±pm ∓mp ×times ÷div ·cdot ⋅cdot ∗ast ∘circ •bullet ⊕oplus ⊗otimes √surd ∞infty ∑sum ∏prod
    ∫int ∂partial ∇nabla ∆Delta ∀forall ∃exists ¬neg ∧wedge ∨vee ⊥bot ⊤top ⊢vdash ∣mid ∥parallel
    ⌊lfloor ⌋rfloor ⌈lceil ⌉rceil ⟨langle ⟩rangle ℓell ⋯cdots
    →rightarrow ←leftarrow ↔leftrightarrow ↑uparrow ↓downarrow ↗nearrow ↘searrow ↦mapsto
    ⇒Rightarrow ⇐Leftarrow ⇔Leftrightarrow ⟶longrightarrow ⟹Longrightarrow
"""
_OF_TEXT = """
    \\textbackslash ~textasciitilde ^textasciicircum <textless >textgreater |textbar
    `textasciigrave –textendash —textemdash ‘textquoteleft ’textquoteright “textquotedblleft
    ”textquotedblright …ldots ¡textexclamdown ¿textquestiondown §S ¶P †dag ‡ddag °textdegree
    ‰textperthousand €texteuro £pounds ¥textyen ¢textcent ©textcopyright ®textregistered
    ßss æae ÆAE œoe ŒOE øo ØO łl ŁL ıi
"""
_PRINTED = {
    **{mark: f"\\{mark}" for mark in "#$%&_{}"},
    # After the `\\` that ends a row, these would be read as its options.
    **{mark: f"{{{mark}}}" for mark in "[]*"},
    **_commands(_GREEK + _MATHEMATICS, "$\\{}$"),
    **_commands(_OF_TEXT, "\\{}{{}}"),
    **_LIKE_LATIN,
    '"': r"\texttt{\char34}",
    "„": ",,",
    "′": "$'$",
    "−": "$-$",
    "\N{HYPHEN}": "-",
    "\N{FRACTION SLASH}": "/",
}
_ACCENTS = {
    **dict(zip("\u0300\u0301\u0302\u0303\u0304\u0306\u0307", "`'^~=u.", strict=True)),
    **dict(zip("\u0308\u030a\u030b\u030c\u0323\u0326\u0327", '"rHvdcc', strict=True)),
}
"""The command for each combining accent."""
_RAISED = {"<super>": "textsuperscript", "<sub>": "textsubscript"}
"""The command for each of these tags in Unicode's decomposition of a character."""
_LETTER = re.compile(".[\u0300-\u036f]*", re.DOTALL)
"""A character with the combining accents that follow it."""
_DASHES = re.compile(r"-(?=-)")
"""A hyphen that LaTeX would join with the next one to a dash."""


def latex_text(text: str) -> str:
    """Return a line as ASCII for LaTeX. Each of its `unprintable` letters becomes `[U+4E2D]`."""
    parts = [_letter_source(letter) or f"{{[}}{code_of(letter)}{{]}}" for letter in _letters(text)]
    return _DASHES.sub("-{}", "".join(parts))


def unprintable(text: str) -> list[str]:
    """Return the letters of a line that LaTeX's default fonts lack."""
    return [letter for letter in _letters(text) if not _letter_source(letter)]


def code_of(letter: str) -> str:
    """Return the code points of a letter: `U+4E2D`."""
    return " ".join(f"U+{ord(character):04X}" for character in letter)


def _letters(text: str) -> list[str]:
    return _LETTER.findall(unicodedata.normalize("NFC", text))


def _letter_source(letter: str) -> str:
    """Return the LaTeX source of a letter, or nothing if LaTeX cannot print it."""
    if letter in _PRINTED or letter.isascii():
        return _PRINTED.get(letter, letter)
    base, *accents = list(unicodedata.normalize("NFD", letter))
    if accents:
        return _add_accents(base, accents)
    plain = unicodedata.normalize("NFKC", letter)
    if plain == letter or unprintable(plain):
        return ""
    tag = unicodedata.decomposition(letter).partition(" ")[0]
    if tag in _RAISED:
        return f"\\{_RAISED[tag]}{{{latex_text(plain)}}}"
    # Without the space, one and a half would read as 11/2.
    return " " * (tag == "<fraction>") + latex_text(plain)


def _add_accents(base: str, accents: list[str]) -> str:
    """Return the LaTeX for a letter with combining accents, or "" if it is unsupported."""
    text = _letter_source(base)
    if not text or not base.isalpha() or any(accent not in _ACCENTS for accent in accents):
        return ""
    for accent in accents:
        text = f"\\{_ACCENTS[accent]}{{{text}}}"
    return text

/** The text in search fields. It reaches the URL after a pause, and follows other changes of the URL. */
import { useEffect, useRef, useState } from 'preact/hooks';

const TYPING_MS = 250;

/** @param inUrl the fields as the URL has them @param linkOf returns the URL for other text */
export function useTyping<Text extends Readonly<Record<string, string>>>(
  inUrl: Text,
  linkOf: (text: Text) => string,
): { text: Text; setText: (text: Text) => void } {
  const [text, setText] = useState(inUrl);
  const sent = useRef(text);
  const differs = (other: Text): boolean => Object.keys(inUrl).some((name) => other[name] !== inUrl[name]);
  useEffect(() => {
    if (!differs(sent.current)) return;
    sent.current = inUrl;
    setText(inUrl);
  }, Object.values(inUrl));
  useEffect(() => {
    const timer = setTimeout(() => {
      if (!differs(text)) return;
      sent.current = text;
      // `replace` keeps typing out of the browser's history.
      location.replace(linkOf(text));
    }, TYPING_MS);
    return () => clearTimeout(timer);
  }, [text, linkOf(inUrl)]);
  return { text, setText };
}

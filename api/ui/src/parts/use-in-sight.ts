// Whether an element is in sight, so that a long list runs only the queries of its visible items.
import { useEffect, useRef, useState } from 'preact/hooks';

export function useInSight() {
  const box = useRef<HTMLDivElement>(null);
  const [isInSight, setInSight] = useState(false);
  useEffect(() => {
    const observer = new IntersectionObserver((entries) => setInSight(entries.at(-1)?.isIntersecting ?? false));
    if (box.current) observer.observe(box.current);
    return () => observer.disconnect();
  }, []);
  return { box, isInSight };
}

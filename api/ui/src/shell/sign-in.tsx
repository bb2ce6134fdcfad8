// The company's sign-in and the form for a token. They stand in for every page while the cluster asks for credentials.
import { useEffect, useState } from 'preact/hooks';
import { companySignIn, signIn } from '../api/overview';
import { useAction } from '../core/load';
import { Notices } from '../parts/basics';
import { Field, onFields } from '../parts/forms';
import { Logo } from './menu';

export function SignIn({ refusal }: { refusal?: string }) {
  const action = useAction();
  const [company, setCompany] = useState<string>();
  // A node of 0.3.0 lacks the route, and tokens work without it.
  useEffect(() => void companySignIn().then(setCompany, () => undefined), []);
  return (
    <main class="alone">
      <form class="card" onSubmit={onFields((field) => action.run(() => signIn(field('token'))))}>
        <h1 class="brand">
          <Logo />
          Trine
        </h1>
        <Notices tone="warn" texts={[refusal]} />
        {company && (
          <a class="button primary" href={company}>
            Sign in with your company account
          </a>
        )}
        <p>{company ? 'Or sign in with a token.' : 'This cluster asks for a token.'}</p>
        <Field label="Token">
          <input name="token" type="password" autocomplete="current-password" required />
        </Field>
        <button type="submit" class={company ? undefined : 'primary'} disabled={action.busy}>
          Sign in
        </button>
        <Notices tone="bad" texts={[action.error]} />
        <p class="dim">
          An operator creates one with <code>trine admin token create</code>.
        </p>
      </form>
    </main>
  );
}

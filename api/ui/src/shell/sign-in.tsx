// The form for a token. It stands in for every page while the cluster asks for one.
import { signIn } from '../api/overview';
import { useAction } from '../core/load';
import { Notices } from '../parts/basics';
import { Field, onFields } from '../parts/forms';
import { Logo } from './menu';

export function SignIn() {
  const action = useAction();
  return (
    <main class="alone">
      <form class="card" onSubmit={onFields((field) => action.run(() => signIn(field('token'))))}>
        <h1 class="brand">
          <Logo />
          Trine
        </h1>
        <p>This cluster asks for a token.</p>
        <Field label="Token">
          <input name="token" type="password" autocomplete="current-password" required />
        </Field>
        <button type="submit" class="primary" disabled={action.busy}>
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
